using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// The owner of a binding or an alternate exchange. A route that was declared under a RabbitMQ permission belongs to its virtual host. Any
/// other route works only while the user who last declared it has the required ACLs (docs/internals/access.md#owners-of-background-work).
/// </summary>
/// <param name="owner">The stored form: a caller, optionally marked by <see cref="ForVirtualHost"/>; empty without an authorizer.</param>
internal sealed class RouteOwner(string owner)
{
    private const string VirtualHostMark = " for its virtual host";

    /// <summary>The grants that last allowed the route, cached to skip repeated checks.</summary>
    private volatile AclImage? _allowedBy;

    /// <summary>Returns the stored form of virtual host ownership. It retains the caller for quotas and memory shares.</summary>
    public static string ForVirtualHost(Caller caller) => $"{caller}{VirtualHostMark}";

    public static bool IsVirtualHost(string owner) => owner.EndsWith(VirtualHostMark, StringComparison.Ordinal);

    public static Caller? CallerOf(string owner) => Caller.TryParse(IsVirtualHost(owner) ? owner[..^VirtualHostMark.Length] : owner);

    /// <summary>
    /// Returns the owner of a binding. A binding owned by its virtual host is never reauthorized, because its source and destination cannot
    /// change.
    /// </summary>
    public static RouteOwner Of(BindingRecord binding) => new(IsVirtualHost(binding.Owner) ? "" : binding.Owner);

    /// <summary>
    /// Returns whether redeclaring a working route transfers ownership to the new declarer. Routes that depend on no user are never
    /// transferred.
    /// </summary>
    public static bool IsReplaced(string current, string declarer) =>
        !IsVirtualHost(current)
        && CallerOf(current)?.Principal is { } user
        && user != AmqpAccess.Installer.Principal
        && (IsVirtualHost(declarer) || CallerOf(declarer)?.Principal != user);

    /// <summary>Returns whether the owner may read the source and write the target. Audits a denial.</summary>
    public bool MayRoute(Authorizer authorizer, AmqpExchange source, Destination target)
    {
        var acls = authorizer.Image?.Acls;
        if (owner.Length == 0 || (acls is not null && ReferenceEquals(acls, _allowedBy)))
            return true;
        var access = AmqpAccess.OfOwner(authorizer, owner, "an AMQP binding");
        if (
            (access.FindDenial(AclOperation.Read, source.Protection) ?? access.FindDenial(AclOperation.Write, target.Protection))
            is not null
        )
            return false;
        _allowedBy = acls;
        return true;
    }

    public override string ToString() => owner;
}
