using LogCluster.Admin.Connections;
using LogCluster.Core.Security;
using LogCluster.Protocol;

namespace LogCluster.Admin.Security;

/// <summary>Lists and changes the quotas of clients (KIP-546).</summary>
public sealed class QuotaClient(Cluster cluster)
{
    /// <summary>Lists all quotas, in the order of their entities and keys.</summary>
    public async Task<IReadOnlyList<Quota>> ListAsync()
    {
        using var response = await (await cluster.AnyAsync()).SendAsync(new DescribeClientQuotasRequest());
        response.Body.ErrorCode.ThrowIfError("Listing quotas", response.Body.ErrorMessage);
        var quotas =
            from entry in response.Body.Entries ?? []
            from value in entry.Values
            select new Quota(QuotaEntity.Of(entry.Entity.Select(part => (part.EntityType, part.EntityName))), value.Key, value.Value);
        return [.. quotas.OrderBy(quota => quota.Entity, QuotaEntity.Order).ThenBy(quota => quota.Key, StringComparer.Ordinal)];
    }

    /// <summary>Changes an entity's quotas atomically. A null rate removes the quota.</summary>
    public async Task ChangeAsync(QuotaEntity entity, IReadOnlyList<(string Key, double? Rate)> changes, bool validateOnly = false)
    {
        if (changes.Any(change => change.Rate is not null))
            UserClient.RequirePlainName(entity.User);
        var entry = new AlterClientQuotasRequest.EntryData();
        foreach (var (type, name) in entity.Parts)
            entry.Entity.Add(new() { EntityType = type, EntityName = name });
        foreach (var (key, rate) in changes)
            entry.Ops.Add(
                new()
                {
                    Key = key,
                    Value = rate ?? 0,
                    Remove = rate is null,
                }
            );
        using var response = await (await cluster.Quorum.ConnectAsync()).SendAsync(
            new AlterClientQuotasRequest { Entries = [entry], ValidateOnly = validateOnly }
        );
        foreach (var result in response.Body.Entries)
            result.ErrorCode.ThrowIfError($"The quotas of {entity}", result.ErrorMessage);
    }
}
