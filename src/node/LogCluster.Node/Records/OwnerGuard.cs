using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;

namespace LogCluster.Node.Records;

/// <summary>
/// Enforces an owner's permissions and quotas on the steps of its <see cref="RoutePermissions"/> that precede a write, such as reading a
/// source topic. Work without an owner is unrestricted. Thread-safe.
/// </summary>
public sealed class OwnerGuard(RecordContext node)
{
    public bool HasAuthorizer => node.Authorizer.Policy is not null;

    /// <summary>
    /// Describes a permission that the owner has lost, as a clause, and audits the denial; null if the work may continue.
    /// </summary>
    public string? FindDenial(Sender? owner, params IEnumerable<TopicPermission> permissions) =>
        owner is null ? null : node.Authorizer.AccessOf(owner.Value).FindDenial(permissions, isAudited: true);

    /// <summary>Returns the maximum bytes to read or write at a time, so that throttled work flows steadily.</summary>
    /// <param name="key">One of <see cref="QuotaKeys"/>.</param>
    public int BytesMax(Sender? owner, string key) =>
        node.Quotas.BytesPerSample(owner is null ? null : node.Quotas.QuotaOf(owner.Value, key));

    /// <summary>Charges bytes to the owner's produce quota, and returns the throttle time in milliseconds.</summary>
    public int ChargeProduced(Sender? owner, long bytes) =>
        owner is { } sender && node.Quotas.QuotaOf(sender, QuotaKeys.Produce) is { } quota
            ? int.CreateSaturating(node.Quotas.Charge(quota, sender.Entity, bytes))
            : 0;

    /// <summary>Charges bytes to the owner's fetch quota, and waits until the quota allows them or the work is abandoned.</summary>
    public ValueTask PayFetchedAsync(Sender? owner, long bytes, Func<bool> isAbandoned) =>
        owner is null || bytes == 0 ? default : node.Quotas.PayAsync(owner.Value, QuotaKeys.Consume, bytes, isAbandoned);
}
