using LogCluster.Networking;
using static LogCluster.Protocol.OffsetFetchResponse;

namespace LogCluster.Standby.Sources;

/// <summary>Reads committed offsets from the group coordinators of a Kafka source, in batches if its brokers support them.</summary>
internal static class SourceGroups
{
    /// <summary>The first FindCoordinator version that looks up several groups at once (KIP-699).</summary>
    private const short BatchedLookupVersion = 4;

    private const int RequestsAtOnce = 32;

    /// <summary>Returns the offsets of these groups. Offsets in open transactions are omitted, so a consumer repeats that work.</summary>
    public static async Task<List<OffsetFetchResponseGroup>> FetchOffsetsAsync(this SourceClient source, string[] groups)
    {
        var found = await FindCoordinatorsAsync(source, groups);
        found.ForEach(one => SourceClient.Check(one.ErrorCode, $"DESCRIBE on the group {one.Key}"));
        var results = new List<OffsetFetchResponseGroup>();
        foreach (var coordinated in found.GroupBy(one => new PeerAddress(one.Host, one.Port), one => one.Key))
            results.AddRange(await FetchOffsetsAsync(source, coordinated.Key, [.. coordinated]));
        return results;
    }

    private static async Task<List<FindCoordinatorResponse.Coordinator>> FindCoordinatorsAsync(SourceClient source, string[] groups)
    {
        var broker = source.AnyBroker;
        var version = SourceVersions.Negotiate(await source.VersionsOfAsync(broker), ApiKey.FindCoordinator, BatchedLookupVersion);
        if (version == BatchedLookupVersion)
            return (await source.CallAsync(broker, new FindCoordinatorRequest { CoordinatorKeys = [.. groups] }, version)).Coordinators;
        return await ForEachAsync(groups, async group =>
        {
            var response = await source.CallAsync(broker, new FindCoordinatorRequest { Key = group }, version);
            return new FindCoordinatorResponse.Coordinator
            {
                Key = group,
                Host = response.Host,
                Port = response.Port,
                ErrorCode = response.ErrorCode,
            };
        });
    }

    private static async Task<List<OffsetFetchResponseGroup>> FetchOffsetsAsync(SourceClient source, PeerAddress broker, string[] groups)
    {
        var version = SourceVersions.Negotiate(await source.VersionsOfAsync(broker), ApiKey.OffsetFetch, OffsetFetchLayouts.BatchedVersion);
        if (version < OffsetFetchLayouts.BatchedVersion)
            return await ForEachAsync(groups, async group =>
                (await source.CallAsync(broker, OffsetFetchLayouts.RequestFor(group, version), version)).ToGroup(group)
            );
        var asked = groups.Select(id => new OffsetFetchRequest.OffsetFetchRequestGroup { GroupId = id, Topics = null });
        return (await source.CallAsync(broker, new OffsetFetchRequest { Groups = [.. asked] }, version)).Groups;
    }

    private static async Task<List<T>> ForEachAsync<T>(string[] groups, Func<string, Task<T>> call)
    {
        var results = new List<T>();
        foreach (var some in groups.Chunk(RequestsAtOnce))
            results.AddRange(await some.Select(call).InOrderAsync());
        return results;
    }
}
