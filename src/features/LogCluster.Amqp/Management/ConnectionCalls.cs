using System.Text.Json.Nodes;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Serves the calls for the connections, channels and consumers of all nodes. Access to other users' connections requires a cluster
/// permission.
/// </summary>
internal sealed class ConnectionCalls(ApiCall call)
{
    public static JsonObject RowOf(SurveyResult.ConnectionFacts connection) =>
        new()
        {
            ["name"] = NameOf(connection),
            ["vhost"] = connection.VirtualHost,
            ["user"] = connection.User,
            ["node"] = ClientLogin.NameOf(new(connection.Node)),
            ["state"] = connection.IsBlocked ? "blocked" : "running",
            ["type"] = "network",
            ["protocol"] = connection.Protocol is "" ? "AMQP 0-9-1" : connection.Protocol,
            ["container_id"] = new FieldTable(connection.ClientProperties).Find("container_id")?.Text,
            ["host"] = connection.Host,
            ["port"] = connection.Port,
            ["peer_host"] = connection.PeerHost,
            ["peer_port"] = connection.PeerPort,
            ["ssl"] = connection.HasTls,
            ["connected_at"] = connection.ConnectedMs,
            ["timeout"] = connection.HeartbeatMs / 1_000,
            ["frame_max"] = connection.FrameBytesMax,
            ["channel_max"] = connection.ChannelsMax,
            ["channels"] = connection.Channels.Count,
            ["links"] = new JsonArray([.. connection.Channels.SelectMany(session => session.Links).Select(RowOf)]),
            ["client_properties"] = new FieldTable(connection.ClientProperties).ToJson(),
            ["user_provided_name"] = new FieldTable(connection.ClientProperties).Find("connection_name")?.Text,
        };

    public async Task<List<SurveyResult.ConnectionFacts>> VisibleAsync(string? host)
    {
        var existing = host is null ? null : call.Existing(host);
        var seesAll = call.AllowsOnCluster(AclOperation.Describe);
        // The survey interrupts every connection of the cluster, and a caller without permissions can open none.
        if (!seesAll && !call.HostPermissions.HasAny)
            return [];
        var all = await call.ListConnectionsAsync(existing);
        return seesAll ? all : all.FindAll(IsOwn);
    }

    public async Task<ManagementResponse> ReadAsync(string name) => call.One(await FindAsync(name) is { } found ? RowOf(found) : null);

    public async Task<List<SurveyResult.ConnectionFacts>> OfUserAsync(string user) =>
        (await VisibleAsync(host: null)).FindAll(connection => connection.User == user);

    public async Task<ManagementResponse> CloseAsync(string name) =>
        await FindAsync(name) is { } connection ? await CloseAsync([connection]) : ManagementResponse.Missing;

    public async Task<ManagementResponse> CloseOfUserAsync(string user) => await CloseAsync(await OfUserAsync(user));

    public async Task<ManagementResponse> ReadChannelAsync(string name) =>
        call.One(
            (
                from connection in await VisibleAsync(host: null)
                from channel in connection.Channels
                where NameOf(connection, channel.Number) == name
                select RowOf(connection, channel)
            ).FirstOrDefault()
        );

    public async Task<ManagementResponse> ListChannelsAsync(string? host, string? connectionName) =>
        call.Many(
            from connection in await VisibleAsync(host)
            where connectionName is null || NameOf(connection) == connectionName
            from channel in connection.Channels
            select (connection, channel),
            row => RowOf(row.connection, row.channel)
        );

    /// <summary>Lists the sessions of an AMQP 1.0 connection, with their links.</summary>
    public async Task<ManagementResponse> ListSessionsAsync(string name) =>
        await FindAsync(name) is not { } connection ? ManagementResponse.Missing : call.Many(connection.Channels, session => new()
                {
                    ["channel_number"] = session.Number,
                    ["outgoing_unsettled_deliveries"] = session.Unacknowledged,
                    ["incoming_links"] = new JsonArray([.. session.Links.Where(link => link.IsIncoming).Select(RowOf)]),
                    ["outgoing_links"] = new JsonArray([.. session.Links.Where(link => !link.IsIncoming).Select(RowOf)]),
                });

    public async Task<List<ConsumerRow>> ConsumersAsync(string? host)
    {
        List<ConsumerRow> rows =
        [
            .. from connection in await VisibleAsync(host)
            from channel in connection.Channels
            from consumer in channel.Consumers
            let queue = call.Topology.FindQueue(consumer.Queue)
            where queue is not null && call.Sees(queue)
            select new ConsumerRow(queue, connection, channel.Number, consumer),
        ];
        var leaders = await call.Survey.LeadersAsync([
            .. rows.Select(row => row.Queue).Where(queue => new QueueArguments(queue.Arguments).HasSingleActiveConsumer).Distinct(),
        ]);
        foreach (var (queue, _, _, consumer) in rows.Where(row => !row.Consumer.LeaderSession.IsZero))
        {
            if (leaders[queue.Id].FirstOrDefault() is { ActiveLeaderSession.IsZero: false } leader)
                consumer.IsActive = (leader.ActiveLeaderSession, leader.ActiveConsumer) == (consumer.LeaderSession, consumer.Id);
        }
        return rows;
    }

    private static string NameOf(SurveyResult.ConnectionFacts connection) =>
        $"{new PeerAddress(connection.PeerHost, connection.PeerPort)} -> {new PeerAddress(connection.Host, connection.Port)}";

    private static string NameOf(SurveyResult.ConnectionFacts connection, int channel) => $"{NameOf(connection)} ({channel})";

    private static JsonObject RowOf(SurveyResult.ConnectionFacts connection, SurveyResult.ChannelFacts channel) =>
        new()
        {
            ["name"] = NameOf(connection, channel.Number),
            ["number"] = channel.Number,
            ["vhost"] = connection.VirtualHost,
            ["user"] = connection.User,
            ["node"] = ClientLogin.NameOf(new(connection.Node)),
            ["confirm"] = channel.Confirms,
            ["transactional"] = channel.IsTransactional,
            ["prefetch_count"] = channel.Prefetch,
            ["consumer_count"] = channel.Consumers.Count,
            ["messages_unacknowledged"] = channel.Unacknowledged,
            ["connection_details"] = new JsonObject
            {
                ["name"] = NameOf(connection),
                ["peer_host"] = connection.PeerHost,
                ["peer_port"] = connection.PeerPort,
            },
        };

    private static JsonObject RowOf(SurveyResult.LinkFacts link) =>
        new()
        {
            ["handle"] = link.Handle,
            ["link_name"] = link.Name,
            [link.IsIncoming ? "target_address" : "source_address"] = link.Address,
            ["delivery_count"] = link.DeliveryCount,
            ["credit"] = link.Credit,
            [link.IsIncoming ? "unconfirmed_messages" : "unsettled_messages"] = link.Unsettled,
        };

    private async Task<ManagementResponse> CloseAsync(List<SurveyResult.ConnectionFacts> connections)
    {
        if (connections.Find(connection => !IsOwn(connection)) is { } foreign)
            call.RequireOnCluster($"connection '{NameOf(foreign)}'", AclOperation.Alter);
        connections.ForEach(connection => call.Permissions.Audit($"closed the connection {NameOf(connection)} of {connection.Principal}"));
        await call.UntilAsync(() => call.Survey.TryCloseAsync(connections, "closed through the management API"));
        return ManagementResponse.Done;
    }

    private bool IsOwn(SurveyResult.ConnectionFacts connection) => connection.Principal == $"{call.Request.Caller.Principal}";

    private async Task<SurveyResult.ConnectionFacts?> FindAsync(string name) =>
        (await VisibleAsync(host: null)).Find(connection => NameOf(connection) == name);

    public sealed record ConsumerRow(
        AmqpQueue Queue,
        SurveyResult.ConnectionFacts Connection,
        int Channel,
        SurveyResult.ConsumerFacts Consumer
    )
    {
        public JsonObject ToJson() =>
            new()
            {
                ["consumer_tag"] = Consumer.Tag,
                ["queue"] = new JsonObject { ["name"] = Queue.Name, ["vhost"] = Queue.VirtualHost },
                ["ack_required"] = !Consumer.NoAck,
                ["exclusive"] = Consumer.IsExclusive,
                ["prefetch_count"] = Consumer.Prefetch,
                // RabbitMQ lacks these three fields.
                ["client_name"] = ClientProperty("connection_name") ?? ClientProperty("container_id"),
                ["messages_unacknowledged"] = Consumer.Unacknowledged < 0 ? null : Consumer.Unacknowledged,
                ["oldest_delivery_age_ms"] = Consumer.OldestDeliveryAgeMs < 0 ? null : Consumer.OldestDeliveryAgeMs,
                ["active"] = Consumer.IsActive,
                ["activity_status"] =
                    !Consumer.IsActive ? "waiting"
                    : new QueueArguments(Queue.Arguments).HasSingleActiveConsumer ? "single_active"
                    : "up",
                ["arguments"] = new FieldTable(Consumer.Arguments).ToJson(),
                ["channel_details"] = new JsonObject
                {
                    ["name"] = NameOf(Connection, Channel),
                    ["number"] = Channel,
                    ["connection_name"] = NameOf(Connection),
                    ["user"] = Connection.User,
                    ["node"] = ClientLogin.NameOf(new(Connection.Node)),
                    ["peer_host"] = Connection.PeerHost,
                    ["peer_port"] = Connection.PeerPort,
                },
            };

        private string? ClientProperty(string name) => new FieldTable(Connection.ClientProperties).Find(name)?.Text;
    }
}
