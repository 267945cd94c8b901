using LogCluster.Metadata.Images;
using LogCluster.Rules;

namespace LogCluster.Node.Authorization;

/// <summary>A node's policy, the ACLs in force and its audit log. Requests use it through an <see cref="Access"/>. Thread-safe.</summary>
/// <param name="policy">Null without <c>authorizer.class.name</c>: everybody may do everything.</param>
public sealed class Authorizer(AccessPolicy? policy, AuditLog audit)
{
    private volatile MetadataImage? _image;

    public AccessPolicy? Policy => policy;

    public AuditLog Audit => audit;

    /// <summary>
    /// The metadata whose ACLs are in force. Null until the metadata is newer than the start of this node: older ACLs may allow what has
    /// been revoked.
    /// </summary>
    public MetadataImage? Image
    {
        get => _image;
        set => _image = value;
    }

    public bool IsReady => policy is null || _image is not null;

    public Access AccessOf(in Client client) => AccessOf(client.Sender);

    public Access AccessOf(in Sender sender) => new(this, sender.Caller, sender.Request);
}
