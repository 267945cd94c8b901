using System.Collections.Immutable;
using System.Net;
using LogCluster.Core.Security;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Images;

/// <summary>Stores the client quotas, and resolves which quota applies to a client. Immutable.</summary>
public sealed class QuotaImage
{
    private const string Default = QuotaEntity.Default;

    private readonly ImmutableDictionary<(QuotaEntity Entity, string Key), double> _rates;
    private readonly Lazy<ILookup<string, QuotaEntity>> _byAddress;
    private readonly Lazy<ILookup<string?, Quota>> _byUser;

    private QuotaImage(ImmutableDictionary<(QuotaEntity Entity, string Key), double> rates)
    {
        _rates = rates;
        _byUser = new(() => All.ToLookup(quota => quota.Entity.User, StringComparer.Ordinal));
        // An IPv6 address has several spellings.
        _byAddress = new(() =>
            All.Select(quota => quota.Entity)
                .Where(entity => entity.Ip is not null)
                .ToLookup(
                    entity => IPAddress.TryParse(entity.Ip, out var address) ? address.ToString() : entity.Ip!,
                    StringComparer.Ordinal
                )
        );
    }

    public static QuotaImage Empty { get; } = new(ImmutableDictionary<(QuotaEntity, string), double>.Empty);

    public bool IsEmpty => _rates.IsEmpty;

    /// <summary>All quotas, always in the same order.</summary>
    public IEnumerable<Quota> All =>
        _rates
            .Select(pair => new Quota(pair.Key.Entity, pair.Key.Key, pair.Value))
            .OrderBy(quota => quota.Entity, QuotaEntity.Order)
            .ThenBy(quota => quota.Key, StringComparer.Ordinal);

    /// <summary>Returns the quota set on exactly this entity, ignoring defaults; null if there is none.</summary>
    public Quota? Find(QuotaEntity entity, string key) => _rates.TryGetValue((entity, key), out var rate) ? new(entity, key, rate) : null;

    /// <summary>Returns the most specific quota for a user and client id (KIP-55), or for an IP address; null if none applies.</summary>
    public Quota? For(QuotaEntity client, string key)
    {
        if (client.Ip is { } ip)
            return Find(_byAddress.Value[ip].FirstOrDefault(new QuotaEntity(Ip: Default)), key);
        return OfUser(client.User) ?? OfUser(Default) ?? OfUser(null);

        Quota? OfUser(string? user) => Find(new(user, client.ClientId), key) ?? Find(new(user, Default), key) ?? Find(new(user), key);
    }

    /// <summary>Returns the tenant limit for a topic name, group id or transactional id; null if none applies.</summary>
    /// <param name="key">One of <see cref="LimitKeys"/>.</param>
    public TenantLimit? LimitFor(string name, string key) =>
        !IsEmpty && Tenants.Of(name) is { } tenant && Find(new(tenant), key) is { } quota ? new(tenant, key, (long)quota.Rate) : null;

    /// <summary>Returns the image with a client quota record applied. Other records leave it unchanged.</summary>
    public QuotaImage With(IMetadataRecord record)
    {
        if (record is not ClientQuotaRecord quota)
            return this;
        var key = (EntityOf(quota), quota.Key);
        return new(quota.Remove ? _rates.Remove(key) : _rates.SetItem(key, quota.Value));
    }

    public static QuotaEntity EntityOf(ClientQuotaRecord quota) =>
        QuotaEntity.Of(quota.Entity.Select(part => (part.EntityType, part.EntityName)));

    /// <summary>Returns the quotas that are deleted with a user; see <see cref="UserGrants"/>.</summary>
    public IEnumerable<Quota> GrantsOf(string user) => _byUser.Value[user].Where(quota => UserGrants.Includes(user, quota));

    /// <summary>Returns the records that recreate these quotas in a snapshot.</summary>
    public IEnumerable<IMetadataRecord> Records() => All.Select(quota => RecordOf(quota.Entity, quota.Key, quota.Rate));

    /// <summary>Builds the record that sets or removes a quota.</summary>
    /// <param name="rate">Null removes the quota.</param>
    public static ClientQuotaRecord RecordOf(QuotaEntity entity, string key, double? rate) =>
        new()
        {
            Entity = [.. entity.Parts.Select(part => new ClientQuotaRecord.EntityData { EntityType = part.Type, EntityName = part.Name })],
            Key = key,
            Value = rate ?? 0,
            Remove = rate is null,
        };
}
