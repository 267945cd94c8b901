using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// A client's share session (KIP-932), mapped to one session per leader. Each leader session has its own epoch, so a broker failure resets
/// only that session. Used by one request at a time.
/// </summary>
internal sealed class SplitShareSession
{
    /// <summary>
    /// The maximum number of share sessions per connection; standard clients use one. Exceeding the limit evicts the least recently used
    /// session, which may already be closed through another connection.
    /// </summary>
    private const int SessionsMax = 8;

    private readonly SortedDictionary<NodeId, LeaderSession> _leaders = [];
    private int _nextEpoch;
    private long _usedAt;

    /// <summary>The existing partitions that the client consumes.</summary>
    public SortedSet<TopicIdPartition> Partitions { get; } = [];

    /// <summary>The brokers that may hold records for the member.</summary>
    public IEnumerable<NodeId> Brokers => _leaders.Where(one => one.Value.IsOpen).Select(one => one.Key);

    /// <summary>
    /// Opens, advances or closes a session. Errors: SHARE_SESSION_NOT_FOUND, INVALID_SHARE_SESSION_EPOCH.
    /// </summary>
    public static (ErrorCode Error, SplitShareSession? Session) Begin(GatewayClient client, (string?, string?) member, int epoch)
    {
        if (epoch == ShareSessions.OpenEpoch)
        {
            if (client.Shares.Count >= SessionsMax && !client.Shares.ContainsKey(member))
                client.Shares.Remove(client.Shares.MinBy(one => one.Value._usedAt).Key);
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
        session._usedAt = client.Node.Time.GetTimestamp();
        return (ErrorCode.None, session);
    }

    public static int After(int epoch) => epoch == int.MaxValue ? 1 : epoch + 1;

    /// <summary>Returns the session at a broker. A new upstream connection starts a new session.</summary>
    public LeaderSession At(NodeId broker, UpstreamConnection? link) =>
        _leaders.TryGetValue(broker, out var known) && known.Link == link ? known : _leaders[broker] = new(link);

    /// <summary>
    /// Checks whether an epoch was already used. Gaps are valid, because acknowledgements on other connections also consume epochs.
    /// Epochs have 31 bits and wrap around.
    /// </summary>
    private bool IsStale(int epoch) => epoch < 0 || unchecked((epoch - _nextEpoch) << 1) < 0;
}

/// <summary>The state of a share session at one broker.</summary>
/// <param name="link">The upstream connection; null for the local node.</param>
internal sealed class LeaderSession(UpstreamConnection? link)
{
    public UpstreamConnection? Link => link;

    public int NextEpoch { get; private set; }

    public bool IsOpen => NextEpoch != ShareSessions.OpenEpoch;

    public List<TopicIdPartition> Partitions { get; set; } = [];

    /// <summary>Advances the epoch, or resets the session after a failure. Reopening it preserves the member's record locks.</summary>
    public void OnResponse(bool isServed) =>
        (NextEpoch, Partitions) = isServed ? (SplitShareSession.After(NextEpoch), Partitions) : (ShareSessions.OpenEpoch, []);
}
