using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Leaders;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>Queries all live brokers for their queues and connections. Only the Try methods require every response.</summary>
internal readonly struct ClusterSurvey(QueueFrontend frontend)
{
    /// <summary>Whether to query only this node.</summary>
    public bool IsLocal { get; init; }

    /// <summary>Registers the handlers with which this node responds to surveys.</summary>
    public static void RegisterHandlers(QueueFrontend frontend, LeaderTable leaders)
    {
        var (links, self) = (frontend.Links, frontend.Node.Self.Value);
        links.Handle<DescribeLeaders, SurveyResult>(async request => new() { Leaders = await leaders.DescribeAsync(request.Queues) });
        links.Handle<ListConnections, SurveyResult>(async _ =>
        {
            var connections = await frontend.Connections.All.Select(open => open.DescribeAsync()).InOrderAsync();
            return new() { Connections = [.. connections.OfType<SurveyResult.ConnectionFacts>()] };
        });
        Handle<CloseConnections>(request =>
        {
            foreach (var id in request.Connections)
                frontend.Connections.Find(id)?.PostClose(new(ReplyCode.ConnectionForced, request.Reason));
            return new();
        });
        links.Handle<DescribeResources, SurveyResult>(_ =>
            frontend.Node.Runtime.Network.OffloadAsync(() => NodeResources.Describe(frontend))
        );
        Handle<DescribeExchanges>(_ => new() { Exchanges = frontend.ExchangeMeters.Describe() });
        Handle<CountLimitUsage>(limit =>
            new()
            {
                Node = self,
                LimitUsage = SessionAdmission.UsageOf(new(CatalogKind.Limit, limit.User, limit.VirtualHost, limit.Name), frontend),
            }
        );
        Handle<FindClientId>(id => new() { Node = self, HasClientId = frontend.ClientIds.ContainsKey((id.VirtualHost, id.ClientId)) });
        Handle<DescribeMetadataOffset>(_ => new() { MetadataOffset = frontend.Node.Image.NextOffset });

        void Handle<T>(Func<T, SurveyResult> serve)
            where T : SurveyOperation => links.Handle<T, SurveyResult>(request => Task.FromResult(serve(request)));
    }

    public async Task<ILookup<Uuid, SurveyResult.LeaderFacts>> LeadersAsync(List<AmqpQueue> queues) =>
        (await AskAsync(new DescribeLeaders(queues.ConvertAll(queue => queue.Id))))
            .SelectMany(result => result?.Leaders ?? [])
            .ToLookup(leader => leader.Queue);

    /// <summary>Lists the connections of a virtual host, or of all; null if a live node did not respond.</summary>
    public async Task<List<SurveyResult.ConnectionFacts>?> TryListConnectionsAsync(string? host)
    {
        var results = await AskAsync(new ListConnections());
        return results.Contains(null)
            ? null
            : [.. results.SelectMany(result => result!.Connections).Where(connection => host is null || connection.VirtualHost == host)];
    }

    public async Task<Dictionary<NodeId, SurveyResult>> ResourcesAsync() =>
        (await AskAsync(new DescribeResources())).OfType<SurveyResult>().ToDictionary(result => new NodeId(result.Node));

    public async Task<ILookup<(string VirtualHost, Uuid Id), SurveyResult.ExchangeFacts>> ExchangesAsync() =>
        (await AskAsync(new DescribeExchanges()))
            .SelectMany(result => result?.Exchanges ?? [])
            .ToLookup(exchange => (exchange.VirtualHost, exchange.Id));

    /// <summary>Returns the other nodes' total usage of a connection or channel limit.</summary>
    public async Task<int> UsageElsewhereAsync(CatalogKey limit)
    {
        var self = frontend.Node.Self.Value;
        return (await AskAsync(new CountLimitUsage(limit.User, limit.VirtualHost, limit.Name))).Sum(result =>
            result is null || result.Node == self ? 0 : result.LimitUsage
        );
    }

    /// <summary>Returns the other nodes that have claimed a client id; null if a live node did not respond.</summary>
    public async Task<List<int>?> TryFindClaimsAsync((string VirtualHost, string ClientId) key)
    {
        var results = await AskAsync(new FindClientId(key.VirtualHost, key.ClientId));
        return results.Contains(null)
            ? null
            : [.. results.Where(result => result!.HasClientId).Select(result => result!.Node).Except([frontend.Node.Self.Value])];
    }

    /// <summary>Closes connections across the cluster. Returns false if a broker did not respond.</summary>
    public async Task<bool> TryCloseAsync(List<SurveyResult.ConnectionFacts> connections, string reason) =>
        !(await AskAsync(new CloseConnections(connections.ConvertAll(connection => connection.Id), reason))).Contains(null);

    public async Task<bool> AllHaveMetadataAsync(long offset) =>
        (await AskAsync(new DescribeMetadataOffset())).TrueForAll(result => result?.MetadataOffset >= offset);

    /// <summary>
    /// Sends a survey to all live LogCluster brokers; a null entry means no response. Kafka brokers serve no AMQP and are skipped.
    /// </summary>
    private async Task<List<SurveyResult?>> AskAsync(SurveyOperation survey)
    {
        var (node, links) = (frontend.Node, frontend.Links);
        var brokers = IsLocal
            ? [node.Self]
            : node.Image.Brokers.Keys.Where(broker => node.Cluster.IsLive(broker) && !links.RunsKafka(broker)).ToList();
        var results = await brokers.Select(broker => links.CallAsync<SurveyResult>(broker, survey)).InOrderAsync();
        return [.. results.Where((_, index) => !links.RunsKafka(brokers[index]))];
    }
}
