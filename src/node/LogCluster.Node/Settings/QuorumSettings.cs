using System.Globalization;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;

namespace LogCluster.Node.Settings;

/// <summary>The validated controller quorum settings, from Kafka's <c>controller.*</c> keys. Immutable.</summary>
/// <param name="ListenerNames">The listeners of controllers. Brokers and other controllers connect to the first.</param>
/// <param name="StaticVoters"><c>controller.quorum.voters</c>; empty if the log names the voters.</param>
/// <param name="BootstrapServers"><c>controller.quorum.bootstrap.servers</c>: nodes that may know the leader.</param>
public sealed record QuorumSettings(
    IReadOnlyList<string> ListenerNames,
    IReadOnlyList<(NodeId Id, PeerAddress Address)> StaticVoters,
    IReadOnlyList<PeerAddress> BootstrapServers,
    RaftOptions Timers
)
{
    /// <summary>Whether this is a single-node cluster: no other node is configured, so no controller listener is required.</summary>
    public bool IsAlone => StaticVoters.Count == 0 && BootstrapServers.Count == 0;

    public int FetchBytesMax { get; init; } = 1024 * 1024;

    /// <summary>Whether a controller that is not a voter requests to become one (<c>controller.quorum.auto.join.enable</c>).</summary>
    public bool JoinsByItself { get; init; }

    /// <summary>Parses and validates the quorum settings. Throws <see cref="BrokerConfigurationException"/> if they are invalid.</summary>
    public static QuorumSettings From(NodeConfig config) =>
        new(
            [.. config.ControllerListenerNames.Select(name => name.ToUpperInvariant())],
            [.. Given(config, "controller.quorum.voters").Select(ParseVoter)],
            [.. Given(config, "controller.quorum.bootstrap.servers").Select(ParseServer)],
            new RaftOptions
            {
                ElectionTimeoutMs = config.ControllerQuorumElectionTimeoutMs,
                FetchTimeoutMs = config.ControllerQuorumFetchTimeoutMs,
                ElectionBackoffMaxMs = Math.Max(1, config.ControllerQuorumElectionBackoffMaxMs),
                RequestTimeoutMs = config.ControllerQuorumRequestTimeoutMs,
                RetryBackoffMs = config.ControllerQuorumRetryBackoffMs,
            }
        )
        {
            FetchBytesMax = config.ControllerQuorumFetchMaxBytes,
            JoinsByItself = config.ControllerQuorumAutoJoinEnable,
        };

    private static string[] Given(NodeConfig config, string key) => config.IsGiven(key) ? config.List(key) : [];

    /// <summary>Returns the statically configured voters. They have no directory ids, as under kraft.version 0.</summary>
    public VoterSet StaticVoterSet() =>
        VoterSet.Of(
            StaticVoters.Select(voter => new Voter(
                new ReplicaKey(voter.Id, Uuid.Zero),
                [new VoterEndpoint(ListenerNames[0], voter.Address.Host, (ushort)voter.Address.Port)]
            ))
        );

    private static (NodeId Id, PeerAddress Address) ParseVoter(string entry)
    {
        var at = entry.IndexOf('@', StringComparison.Ordinal);
        return
            at > 0
            && int.TryParse(entry.AsSpan(0, at), NumberStyles.None, CultureInfo.InvariantCulture, out var id)
            && TryParse(entry[(at + 1)..]) is { } address
            ? (new NodeId(id), address)
            : throw new BrokerConfigurationException(
                $"Invalid value {entry} for configuration controller.quorum.voters: expected ID@host:port, with a port from 1 to 65535."
            );
    }

    private static PeerAddress ParseServer(string entry) =>
        TryParse(entry)
        ?? throw new BrokerConfigurationException(
            $"Invalid value {entry} for configuration controller.quorum.bootstrap.servers: expected host:port, with a port from 1 to 65535."
        );

    private static PeerAddress? TryParse(string entry)
    {
        var colon = entry.LastIndexOf(':');
        var host = entry[..Math.Max(colon, 0)].Trim('[', ']');
        return
            host.Length > 0
            && ListenerSpec.IsHost(host)
            && int.TryParse(entry.AsSpan(colon + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var port)
            && port is > 0 and <= ushort.MaxValue
            ? new PeerAddress(host, port)
            : null;
    }
}
