using System.Net;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>Decides AlterClientQuotas (KIP-546): all changes of an entity or none. Every error is INVALID_REQUEST.</summary>
public static class QuotaAlteration
{
    public static QuotaEntity EntityOf(AlterClientQuotasRequest.EntryData entry) =>
        QuotaEntity.Of(entry.Entity.Select(part => (part.EntityType, part.EntityName)));

    public static AlterClientQuotasResponse.EntryData ResultOf(AlterClientQuotasRequest.EntryData entry, Fault? fault) =>
        new()
        {
            ErrorCode = fault?.Code ?? ErrorCode.None,
            ErrorMessage = fault?.Message,
            Entity =
            [
                .. entry
                    .Entity.OrderBy(part => QuotaEntity.PlaceInResponse(part.EntityType))
                    .Select(part => new AlterClientQuotasResponse.EntityData
                    {
                        EntityType = part.EntityType,
                        EntityName = part.EntityName,
                    }),
            ],
        };

    internal static MetadataDecision<AlterClientQuotasResponse> Decide(QuotaImage image, AlterClientQuotasRequest request)
    {
        var response = new AlterClientQuotasResponse();
        var records = new List<IMetadataRecord>();
        foreach (var entries in request.Entries.GroupBy(entry => (Entity: EntityOf(entry), Fault: FaultOfEntity(entry))))
        {
            var (entity, entry) = (entries.Key.Entity, entries.First());
            var fault = entries.Key.Fault
                ?? (entries.Skip(1).Any() ? "The request lists this entity twice." : FaultOfChanges(entity, entry.Ops));
            response.Entries.Add(ResultOf(entry, fault is null ? null : new(ErrorCode.InvalidRequest, fault)));
            if (fault is not null || request.ValidateOnly)
                continue;
            records.AddRange(
                from change in entry.Ops
                let rate = change.Remove ? (double?)null : change.Value
                where rate != image.Find(entity, change.Key)?.Rate
                select QuotaImage.RecordOf(entity, change.Key, rate)
            );
        }

        return new(response, records);
    }

    /// <summary>Validates a quota entry's entity. Returns an error message, or null if it is valid.</summary>
    public static string? FaultOfEntity(AlterClientQuotasRequest.EntryData entry)
    {
        if (entry.Entity.Find(part => !QuotaEntity.IsType(part.EntityType)) is { } unknown)
            return $"Unhandled client quota entity type: {Excerpt.Of(unknown.EntityType)}";
        if (entry.Entity.Find(part => part.EntityName is "") is { } empty)
            return $"Empty {empty.EntityType} not supported";
        return EntityOf(entry) switch
        {
            (null, null, null) => "Invalid empty client quota entity",
            (null, null, { Length: > 0 } ip) when !IPAddress.IsValid(ip) => $"{Excerpt.Of(ip)} is not an IP address.",
            (null, null, _) or (_, _, null) => null,
            _ => "An IP quota cannot specify a user or a client id.",
        };
    }

    private static string? FaultOfChanges(QuotaEntity entity, List<AlterClientQuotasRequest.OpData> changes) =>
        changes.DistinctBy(change => change.Key, StringComparer.Ordinal).Count() < changes.Count
            ? "The request lists a key of this entity twice."
            : changes
                .Where(change => !change.Remove)
                .Select(change => FaultOfRate(entity, change.Key, change.Value))
                .FirstOrDefault(fault => fault is not null);

    private static string? FaultOfRate(QuotaEntity entity, string key, double rate)
    {
        var isLimit = LimitKeys.All.Contains(key, StringComparer.Ordinal);
        if (isLimit && (entity is not { User: { } user, ClientId: null } || Tenants.Of(Tenants.PrefixOf(user)) != user))
            return $"{key} is for a tenant: one user, without a client id, and without a dot in its name.";
        if (!isLimit && (!QuotaKeys.All.Contains(key, StringComparer.Ordinal) || (key == QuotaKeys.Connections) == (entity.Ip is null)))
            return $"Invalid configuration key {Excerpt.Of(key)}";
        if (rate is not > 0)
            return $"Quota {key} must be greater than 0";
        if (rate > (key == QuotaKeys.Connections ? int.MaxValue : long.MaxValue) && (IsWhole(key) || double.IsInfinity(rate)))
            return $"The value for {key} is too large.";
        return IsWhole(key) && rate % 1 > 1e-6 ? $"{key} cannot be a fractional value." : null;
    }

    private static bool IsWhole(string key) => key is not (QuotaKeys.RequestTime or QuotaKeys.Mutations);
}
