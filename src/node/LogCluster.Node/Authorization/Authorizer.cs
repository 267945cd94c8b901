using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Rules;

namespace LogCluster.Node.Authorization;

/// <summary>
/// Authorizes callers by two kinds of grant: Kafka ACLs, and RabbitMQ tags and permissions (docs/internals/access.md#rabbitmq-permissions).
/// A DENY ACL overrides both. Requests use it through an <see cref="Access"/>. Thread-safe.
/// </summary>
/// <param name="policy">Null without <c>authorizer.class.name</c>: everybody may do everything.</param>
public sealed class Authorizer(AccessPolicy? policy, AuditLog audit)
{
    private readonly AccessPolicy? _ofAdministrators = policy is { AdministratorTagManagesCluster: true }
        ? policy with
        {
            IsForAdministrator = true,
        }
        : null;
    private volatile MetadataImage? _image;

    public AccessPolicy? Policy => policy;

    public AuditLog Audit => audit;

    /// <summary>
    /// The metadata image whose ACLs are enforced. Null until the metadata is newer than this node's startup, because older ACLs may grant
    /// revoked permissions.
    /// </summary>
    public MetadataImage? Image
    {
        get => _image;
        set => _image = value;
    }

    public bool IsReady => policy is null || _image is not null;

    /// <summary>Applies the rules of queues to their storage, once the queue service has started.</summary>
    public ExtensionPoint<IQueueStorageAccess> QueueStorage { get; } = new();

    /// <summary>Returns the catalog entries that may apply to a caller. Only principals of the type User have any.</summary>
    public AmqpCatalog CatalogFor(Caller caller) =>
        caller.Principal is { Type: Principal.UserType, Name.Length: > 0 } && _image is { } image ? image.Acls.Catalog : AmqpCatalog.Empty;

    public bool HasTag(Caller caller, string tag) => CatalogFor(caller).TagsOf(caller.Principal.Name).Contains(tag, StringComparer.Ordinal);

    /// <summary>Returns whether the administrator tag gives a caller every Kafka permission.</summary>
    public bool IsClusterAdministrator(Caller caller) => _ofAdministrators is not null && HasTag(caller, AmqpCatalog.AdministratorTag);

    internal AccessPolicy PolicyFor(Caller caller) => (IsClusterAdministrator(caller) ? _ofAdministrators : policy)!;

    /// <summary>Returns an access that denies everything, for a caller that a node without ACLs must not trust.</summary>
    public Access DenyingAccessOf(Caller caller, string request) =>
        new(new Authorizer(new(new HashSet<Principal>(), AllowsWithoutAcl: false), audit), caller, request);

    public Access AccessOf(in Client client) => AccessOf(client.Sender);

    public Access AccessOf(in Sender sender) => new(this, sender.Caller, sender.Request);
}
