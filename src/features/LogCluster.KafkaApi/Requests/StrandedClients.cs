using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using Microsoft.Extensions.Logging;

namespace LogCluster.KafkaApi.Requests;

/// <summary>
/// Detects clients that repeatedly request metadata but never connect to this node's advertised address, usually because it is unreachable.
/// Monitoring tools behave the same, so this is only a warning. Clients are identified by host and client id. Thread-safe.
/// </summary>
public sealed partial class StrandedClients(NodeId self, TimeProvider time, ILogger logger)
{
    private const int ClientsMax = 256;
    private const int ClientIdLengthMax = 256;
    private const int RequestsMin = 3;

    /// <summary>The time after which a client counts as stranded. A working client reaches the advertised address much sooner.</summary>
    private static readonly TimeSpan AbsenceMin = TimeSpan.FromSeconds(10);

    /// <summary>
    /// The silence after which a client is no longer listed. It is shorter than an idle client's five-minute metadata refresh interval.
    /// </summary>
    private static readonly TimeSpan SilenceMax = TimeSpan.FromMinutes(2);

    private readonly Lock _lock = new();
    private readonly ConcurrentDictionary<(string Host, string? ClientId), Absence> _absent = new();
    private volatile bool _expectsAny;

    /// <summary>Lists the stranded clients that requested metadata within the last two minutes, ordered by host.</summary>
    public List<StrandedClientList.StrandedClient> List() =>
        [
            .. _absent
                .Where(one => one.Value.IsReported && !IsOver(one.Value))
                .Select(one => new StrandedClientList.StrandedClient
                {
                    Host = one.Key.Host,
                    Listener = one.Value.Listener,
                    GivenAddress = $"{one.Value.Given}",
                })
                .OrderBy(one => one.Host, StringComparer.Ordinal),
        ];

    /// <summary>
    /// Starts tracking a client after a Metadata request, if this node is the only broker or leads a requested partition.
    /// </summary>
    internal void OnMetadata(MetadataResponse response, RequestContext context, Predicate<NodeId> leadsRequestedPartition)
    {
        var own = response.Brokers.Find(broker => broker.NodeId == self.Value || broker.NodeId == GatewaySettings.BrokerId);
        if (own is null || IsDialled(own, context.Connection.Local) || context.ClientId?.Length > ClientIdLengthMax)
            return;
        if (response.Brokers.Count == 1 || leadsRequestedPartition(self))
            Expect(context, new(own.Host, own.Port));
    }

    internal void OnRequest(RequestContext context)
    {
        // Clients send these to their bootstrap address, too.
        if (!_expectsAny || context.Api is ApiKey.ApiVersions or ApiKey.Metadata or ApiKey.FindCoordinator or ApiKey.InitProducerId)
            return;
        var client = (context.Caller.Host, context.ClientId);
        if (!_absent.ContainsKey(client))
            return;
        lock (_lock)
        {
            _absent.TryRemove(client, out _);
            _expectsAny = !_absent.IsEmpty;
        }
    }

    private static bool IsDialled(MetadataResponse.MetadataResponseBroker own, PeerAddress local) =>
        own.Port == local.Port && (own.Host == local.Host || (own.Host == "localhost" && ListenerSpec.IsLoopback(local.Host)));

    private void Expect(RequestContext context, PeerAddress given)
    {
        var client = (context.Caller.Host, context.ClientId);
        lock (_lock)
        {
            if (!_absent.TryGetValue(client, out var absence) || IsOver(absence) || absence.Given != given)
                absence = new(context.Connection.Listener, given, time.GetTimestamp());
            var isStranded = absence.Requests + 1 >= RequestsMin && time.GetElapsedTime(absence.FirstAt) >= AbsenceMin;
            if (isStranded && !absence.IsReported)
                LogClientStranded(client.Host, given, absence.Listener);
            _absent[client] = absence with { Requests = absence.Requests + 1, LastAt = time.GetTimestamp(), IsReported = isStranded };

            // If many clients pushed each other out, none would stay long enough to be reported.
            if (_absent.Count > ClientsMax && _absent.MinBy(one => one.Value.LastAt) is var oldest)
                _absent.TryRemove(time.GetElapsedTime(oldest.Value.LastAt) > AbsenceMin ? oldest.Key : client, out _);
            _expectsAny = true;
        }
    }

    private bool IsOver(Absence absence) => time.GetElapsedTime(absence.LastAt) > SilenceMax;

    private sealed record Absence(
        string Listener,
        PeerAddress Given,
        long FirstAt,
        long LastAt = 0,
        long Requests = 0,
        bool IsReported = false
    );

    [LoggerMessage(
        EventId = EventIds.ClientStranded,
        Level = LogLevel.Warning,
        Message = "A client at {Host} keeps requesting metadata, but sends no other requests to the advertised address {Endpoint}. If "
            + "that address is unreachable, change {Listener} in advertised.listeners. Behind a load balancer, the listener must also "
            + "be in logcluster.gateway.listeners"
    )]
    private partial void LogClientStranded(string host, PeerAddress endpoint, string listener);
}
