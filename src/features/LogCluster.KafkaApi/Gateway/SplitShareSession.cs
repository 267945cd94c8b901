using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// The share session of a client (KIP-932), which the gateway keeps as one session at each leader. Those have their own epochs, so a lost
/// broker resets only its own. Used by one request at a time.
/// </summary>
internal sealed class SplitShareSession
{
    /// <summary>Stock clients have one session on a connection.</summary>
    private const int SessionsMax = 8;

    private readonly SortedDictionary<NodeId, LeaderSession> _leaders = [];
    private int _nextEpoch;

    /// <summary>The partitions that the client reads. Only those that exist get in.</summary>
    public SortedSet<TopicIdPartition> Partitions { get; } = [];

    /// <summary>The brokers that may hold records for the member.</summary>
    public IEnumerable<NodeId> Brokers => _leaders.Where(one => one.Value.IsOpen).Select(one => one.Key);

    /// <summary>Begins the next request of a session, or opens one, with the errors that a broker has for that.</summary>
    public static (ErrorCode Error, SplitShareSession? Session) Begin(GatewayClient client, (string?, string?) member, int epoch)
    {
        if (epoch == ShareSessions.OpenEpoch)
        {
            if (client.Shares.Count >= SessionsMax && !client.Shares.ContainsKey(member))
                return (ErrorCode.ShareSessionLimitReached, null);
            client.Shares[member] = new();
            client.Links.HasShareSession = true;
        }

        if (!client.Shares.TryGetValue(member, out var session))
            return (ErrorCode.ShareSessionNotFound, null);
        if (epoch == ShareSessions.CloseEpoch)
            client.Shares.Remove(member);
        else if (session.IsStale(epoch))
            return (ErrorCode.InvalidShareSessionEpoch, null);
        session._nextEpoch = After(epoch);
        return (ErrorCode.None, session);
    }

    public static int After(int epoch) => epoch == int.MaxValue ? 1 : epoch + 1;

    /// <summary>The session at a broker. It has ended with its link, so a new link gets a new one.</summary>
    public LeaderSession At(NodeId broker, UpstreamConnection? link) =>
        _leaders.TryGetValue(broker, out var known) && known.Link == link ? known : _leaders[broker] = new(link);

    /// <summary>
    /// Checks whether an epoch was already used. Gaps are valid, because acknowledgements on other connections also consume epochs.
    /// Epochs have 31 bits and wrap around.
    /// </summary>
    private bool IsStale(int epoch) => epoch < 0 || unchecked((epoch - _nextEpoch) << 1) < 0;
}

/// <summary>The state of a share session at one broker.</summary>
/// <param name="link">Null for this node.</param>
internal sealed class LeaderSession(UpstreamConnection? link)
{
    public UpstreamConnection? Link => link;

    public int NextEpoch { get; private set; }

    public bool IsOpen => NextEpoch != ShareSessions.OpenEpoch;

    public List<TopicIdPartition> Partitions { get; set; } = [];

    /// <summary>After a failure the next fetch opens the session again, which leaves the member's locks as they are.</summary>
    public void OnResponse(bool isServed) =>
        (NextEpoch, Partitions) = isServed ? (SplitShareSession.After(NextEpoch), Partitions) : (ShareSessions.OpenEpoch, []);
}
