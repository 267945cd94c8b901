namespace LogCluster.RocketMq.Wire;

/// <summary>Reads the fields of a pull request. The accessors throw <see cref="RemotingException"/> for an invalid field.</summary>
internal readonly struct PullHeader(Command request)
{
    private const int CommitsFlag = 1;
    private const int WaitsFlag = 2;
    private const int HasSubscriptionFlag = 4;
    private const int HasFilterClassFlag = 8;
    private const int LitePullFlag = 16;

    private readonly int _flags = request.Int("sysFlag");

    public long Offset { get; } = request.Long("queueOffset");

    /// <summary>The offset that the pull commits; null for none.</summary>
    public long? Commit => (_flags & CommitsFlag) != 0 && request.Long("commitOffset") is >= 0 and var offset ? offset : null;

    public long WaitMs => (_flags & WaitsFlag) == 0 ? 0 : Math.Max(0, request.Long("suspendTimeoutMillis"));

    /// <summary>The batch size. The Go pull consumer sends 0 by default, for which RocketMQ 4 returns one message.</summary>
    public int CountMax => Math.Max(1, request.Int("maxMsgNums"));

    public int BytesMax => request.Int("maxMsgBytes", fallback: 0) is > 0 and var bytes ? bytes : int.MaxValue;

    /// <summary>Whether the sender is a lite pull consumer, which shares the queues with its group like a push consumer.</summary>
    public bool IsLite => request.Code == (int)RequestCode.LitePull || (_flags & LitePullFlag) != 0;

    /// <summary>Returns the subscription in the pull; null if that of the heartbeat applies.</summary>
    public RocketMqGroup.Subscription? SubscriptionTo(string topic) =>
        (_flags & HasFilterClassFlag) != 0 ? throw RemotingException.Unsupported("filter classes")
        : (_flags & HasSubscriptionFlag) != 0
            ? Heartbeat.SubscriptionOf(topic, request.Optional("expressionType"), request.Optional("subscription") ?? "")
        : null;
}
