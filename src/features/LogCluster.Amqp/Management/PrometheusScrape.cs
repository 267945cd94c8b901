using System.Globalization;
using System.Text;
using System.Web;
using LogCluster.Protocol;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Protocols;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Renders one scrape with the series names of RabbitMQ's Prometheus plugin. A node reports only its own connections and the queues that it
/// leads, so that a sum over all nodes counts each once.
/// </summary>
internal sealed class PrometheusScrape(QueueFrontend frontend)
{
    private const string Depths = "queue_coarse_metrics";
    private const string Details = "queue_metrics";

    /// <summary>The series of each queue, with the families that select them on <c>/metrics/detailed</c>.</summary>
    private static readonly (string Name, string Help, string[] Families, Func<SurveyResult.LeaderFacts, long?> Read)[] QueueSeries =
    [
        ("messages", "Ready and unacknowledged messages.", [Depths], one => one.Ready + one.Unacknowledged),
        ("messages_ready", "Messages that await delivery.", [Depths], one => one.Ready),
        ("messages_unacked", "Delivered messages that await acknowledgement.", [Depths], one => one.Unacknowledged),
        ("messages_bytes", "Estimated size of all messages.", [Details], one => one.ReadyBytes + one.UnacknowledgedBytes),
        ("messages_ready_bytes", "Estimated size of the ready messages.", [Details], one => one.ReadyBytes),
        ("messages_unacked_bytes", "Size of the unacknowledged messages.", [Details], one => one.UnacknowledgedBytes),
        // Every leader of a queue knows each consumer.
        ("consumers", "Queue consumers.", [Details, "queue_consumer_count"], one => one.Partition == 0 ? one.Consumers : null),
    ];

    private readonly StringBuilder _text = new();

    private AmqpContext Node => frontend.Node;

    private ClusterSurvey Survey => new(frontend) { IsLocal = true };

    /// <inheritdoc cref="AmqpNode.ScrapeAsync"/>
    public async Task<string?> RenderAsync(string path, string query)
    {
        if (path is not ("/metrics" or "/metrics/per-object" or "/metrics/detailed"))
            return null;
        // An isolated node would report empty queues, which resolves alerts instead of raising them.
        if (frontend.Topology.Outage is { } outage)
            throw new IOException(outage);
        var queues = frontend.Topology.Queues.FindAll(queue => !queue.IsDelayQueue);
        if (path == "/metrics/detailed")
        {
            var parameters = HttpUtility.ParseQueryString(query);
            if (parameters.GetValues("vhost") is { } hosts)
                queues.RemoveAll(queue => !hosts.Contains(queue.VirtualHost, StringComparer.Ordinal));
            WriteIdentity("detailed");
            WriteQueues(await LeadersAsync(queues), "detailed_queue", parameters.GetValues("family") ?? [], isPerObject: true);
            return _text.ToString();
        }

        var isPerObject = path != "/metrics" || Node.Config.AmqpPrometheusPerObject;
        var leaders = await LeadersAsync(queues);
        WriteIdentity(isPerObject ? "per-object" : "aggregated");
        Write("queues", "Queues that this node leads.", leaders.Count(leader => leader.Facts.Partition == 0));
        WriteQueues(leaders, "queue", [Depths, Details], isPerObject);
        WriteConnections(await Survey.TryListConnectionsAsync(host: null) ?? throw TimedOut());
        WriteResources((await Survey.ResourcesAsync()).GetValueOrDefault(Node.Self) ?? throw TimedOut());
        WriteCounters();
        return _text.ToString();
    }

    private static IOException TimedOut() => new("The node timed out collecting its statistics.");

    private static string LabelsOf(params (string Name, string Value)[] labels) =>
        $"{{{string.Join(',', labels.Select(label => $"{label.Name}=\"{Escaped(label.Value)}\""))}}}";

    private static string Escaped(string text) =>
        new StringBuilder(text).Replace(@"\", @"\\").Replace("\"", "\\\"").Replace("\n", @"\n").ToString();

    private async Task<List<(string Labels, SurveyResult.LeaderFacts Facts)>> LeadersAsync(List<AmqpQueue> queues)
    {
        var leaders = await Survey.LeadersAsync(queues);
        return
        [
            .. from queue in queues
            from facts in leaders[queue.Id]
            select (LabelsOf(("vhost", queue.VirtualHost), ("queue", queue.Name)), facts),
        ];
    }

    private void WriteIdentity(string endpoint)
    {
        var identity = LabelsOf(
            ("rabbitmq_node", ClientLogin.NameOf(Node.Self)),
            ("rabbitmq_cluster", ClientLogin.ClusterNameOf(Node)),
            ("rabbitmq_endpoint", endpoint)
        );
        var build = LabelsOf(("rabbitmq_version", Node.Config.AmqpServerVersion!), ("logcluster_version", Node.Runtime.Version));
        Write("identity_info", "The names of the node and its cluster.", [(identity, 1)]);
        Write("build_info", "The version reported to AMQP clients, and the LogCluster version.", [(build, 1)]);
    }

    private void WriteQueues(
        List<(string Labels, SurveyResult.LeaderFacts Facts)> leaders,
        string prefix,
        string[] families,
        bool isPerObject
    )
    {
        foreach (
            var (name, help, _, read) in QueueSeries.Where(series => series.Families.Intersect(families, StringComparer.Ordinal).Any())
        )
        {
            var samples = leaders
                .Where(leader => read(leader.Facts) is not null)
                .GroupBy(leader => isPerObject ? leader.Labels : "", StringComparer.Ordinal)
                .Select(same => (same.Key, same.Sum(leader => read(leader.Facts) ?? 0)));
            // Without queues there is no sample, as in RabbitMQ. A zero would trigger alerts for missing consumers.
            Write($"{prefix}_{name}", help, samples);
        }
    }

    private void WriteConnections(List<SurveyResult.ConnectionFacts> connections)
    {
        var channels = connections.SelectMany(connection => connection.Channels).ToList();
        Write("connections", "Open AMQP connections.", connections.Count);
        Write("channels", "Open channels and AMQP 1.0 sessions.", channels.Count);
        Write("consumers", "Consumers on this node's connections.", channels.Sum(channel => channel.Consumers.Count));
    }

    private void WriteResources(SurveyResult survey)
    {
        var resources = survey.Resources!;
        Write("alarms_memory_used_watermark", "1 while low memory blocks publishers.", resources.HasMemoryAlarm ? 1 : 0);
        Write("alarms_free_disk_space_watermark", "1 while a log directory is full.", resources.HasDiskAlarm ? 1 : 0);
        Write("process_resident_memory_bytes", "Resident memory (RSS).", survey.ResidentBytes);
        Write("resident_memory_limit_bytes", "The maximum heap size.", resources.MemoryBytesMax);
        Write("disk_space_available_bytes", "Free space of the fullest log directory.", resources.DiskFreeBytes);
        Write("disk_space_available_limit_bytes", "The free space below which that directory is full.", resources.DiskFreeBytesMin);
        Write("process_open_fds", "Open files and sockets.", resources.OpenFiles);
        Write("process_max_fds", "The limit of open files and sockets.", resources.OpenFilesMax);
        Write("erlang_uptime_seconds", "Time since the node started.", resources.UptimeMs / 1_000);
        Write("unreachable_cluster_peers_count", "Fenced brokers.", Node.Image.Brokers.Values.Count(broker => broker.IsFenced));
    }

    private void WriteCounters()
    {
        var (exchanges, queues) = (frontend.ExchangeMeters.Total, Node.QueueEvents);
        Write("global_messages_received_total", "Published messages.", exchanges[ExchangeEvent.PublishIn]);
        Write("global_messages_routed_total", "Copies of published messages for queues.", exchanges[ExchangeEvent.PublishOut]);
        Write("global_messages_delivered_total", "Deliveries from queues.", queues[QueueEvent.DeliverGet]);
        Write("global_messages_redelivered_total", "Deliveries flagged as redelivered.", queues[QueueEvent.Redeliver]);
        Write("global_messages_acknowledged_total", "Acknowledgements, including automatic ones.", queues[QueueEvent.Ack]);
        // Published alert rules use both names.
        foreach (var prefix in (string[])["global_messages_unroutable", "channel_messages_unroutable"])
        {
            Write($"{prefix}_dropped_total", "Unroutable messages that were discarded.", exchanges[ExchangeEvent.DropUnroutable]);
            Write($"{prefix}_returned_total", "Unroutable messages that were returned.", exchanges[ExchangeEvent.ReturnUnroutable]);
        }
    }

    private void Write(string name, string help, long value) => Write(name, help, [("", value)]);

    private void Write(string name, string help, IEnumerable<(string Labels, long Value)> samples)
    {
        var type = name.EndsWith("_total", StringComparison.Ordinal) ? "counter" : "gauge";
        _text.Append(CultureInfo.InvariantCulture, $"# HELP rabbitmq_{name} {help}\n# TYPE rabbitmq_{name} {type}\n");
        foreach (var (labels, value) in samples)
            _text.Append(CultureInfo.InvariantCulture, $"rabbitmq_{name}{labels} {value}\n");
    }
}
