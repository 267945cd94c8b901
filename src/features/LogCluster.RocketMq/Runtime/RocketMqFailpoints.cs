namespace LogCluster.RocketMq.Runtime;

/// <summary>Switches by which the simulator injects bugs, to prove that its checkers detect them. Production uses the defaults.</summary>
public sealed record RocketMqFailpoints
{
    public static RocketMqFailpoints None { get; } = new();

    /// <summary>False identifies a half message by its message id, so that a reused id replaces another message.</summary>
    public bool IssuesUniqueTokens { get; init; } = true;

    /// <summary>False sends only the first check-back of a half message.</summary>
    public bool RepeatsCheckBacks { get; init; } = true;
}
