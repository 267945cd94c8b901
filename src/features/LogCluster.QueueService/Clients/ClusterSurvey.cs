using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Leaders;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>Queries all live brokers for their queues and connections. Only the Try methods require every response.</summary>
internal readonly struct ClusterSurvey(QueueFrontend frontend)
{
    /// <summary>Handles a survey request on this node.</summary>
    public static async Task<SurveyResult> ServeAsync(NodeSurvey survey, QueueFrontend frontend, LeaderTable leaders)
    {
        foreach (var id in survey.Closes)
            frontend.Connections.Find(id)?.PostClose(new(ReplyCode.ConnectionForced, survey.Reason));
        var connections = survey.WantsConnections ? await frontend.Connections.All.Select(open => open.DescribeAsync()).InOrderAsync() : [];
        return new()
        {
            MetadataOffset = frontend.Node.Image.NextOffset,
            LimitUsage = survey.Limit is [var user, var host, var name]
                ? SessionAdmission.UsageOf(new(CatalogKind.Limit, user, host, name), frontend)
                : 0,
            HasClientId = survey.ClientId is [var virtualHost, var clientId] && frontend.ClientIds.ContainsKey((virtualHost, clientId)),
            Node = survey.WantsMemory || survey.ClientId is [_, ..] || survey.Limit is [_, ..] ? frontend.Node.Self.Value : 0,
            ResidentBytes = survey.WantsMemory ? Environment.WorkingSet : 0,
            Leaders = await leaders.DescribeAsync(survey.Queues),
            Connections = [.. connections.OfType<SurveyResult.ConnectionFacts>()],
        };
    }

    public async Task<ILookup<Uuid, SurveyResult.LeaderFacts>> LeadersAsync(List<AmqpQueue> queues) =>
        (await AskAsync(new() { Queues = queues.ConvertAll(queue => queue.Id) }))
            .SelectMany(result => result?.Leaders ?? [])
            .ToLookup(leader => leader.Queue);

    /// <summary>Lists the connections of a virtual host, or of all; null if a live node did not respond.</summary>
    public async Task<List<SurveyResult.ConnectionFacts>?> TryListConnectionsAsync(string? host)
    {
        var results = await AskAsync(new() { WantsConnections = true });
        return results.Contains(null)
            ? null
            : [.. results.SelectMany(result => result!.Connections).Where(connection => host is null || connection.VirtualHost == host)];
    }

    public async Task<Dictionary<NodeId, long>> ResidentBytesAsync() =>
        (await AskAsync(new() { WantsMemory = true }))
            .Where(result => result?.ResidentBytes > 0)
            .ToDictionary(result => new NodeId(result!.Node), result => result!.ResidentBytes);

    /// <summary>Counts what the connections of the other nodes use of a limit.</summary>
    public async Task<int> UsageElsewhereAsync(CatalogKey limit)
    {
        var self = frontend.Node.Self.Value;
        return (await AskAsync(new() { Limit = [limit.User, limit.VirtualHost, limit.Name] })).Sum(result =>
            result is null || result.Node == self ? 0 : result.LimitUsage
        );
    }

    /// <summary>Returns the other nodes that have claimed a client id; null if a live node did not respond.</summary>
    public async Task<List<int>?> TryFindClaimsAsync((string VirtualHost, string ClientId) key)
    {
        var results = await AskAsync(new() { ClientId = [key.VirtualHost, key.ClientId] });
        return results.Contains(null)
            ? null
            : [.. results.Where(result => result!.HasClientId).Select(result => result!.Node).Except([frontend.Node.Self.Value])];
    }

    /// <summary>Closes connections across the cluster. Returns false if a broker did not respond.</summary>
    public async Task<bool> TryCloseAsync(List<SurveyResult.ConnectionFacts> connections, string reason) =>
        !(await AskAsync(new() { Closes = connections.ConvertAll(connection => connection.Id), Reason = reason })).Contains(null);

    public async Task<bool> AllHaveMetadataAsync(long offset) =>
        (await AskAsync(new())).TrueForAll(result => result?.MetadataOffset >= offset);

    /// <summary>
    /// Sends a survey to all live LogCluster brokers; a null entry means no response. Kafka brokers serve no AMQP and are skipped.
    /// </summary>
    private async Task<List<SurveyResult?>> AskAsync(NodeSurvey survey)
    {
        var (node, links) = (frontend.Node, frontend.Links);
        var brokers = node.Image.Brokers.Keys.Where(broker => node.IsLive(broker) && !links.RunsKafka(broker)).ToList();
        var results = await brokers.Select(broker => links.CallAsync<SurveyResult>(broker, survey)).InOrderAsync();
        return [.. results.Where((_, index) => !links.RunsKafka(brokers[index]))];
    }
}
