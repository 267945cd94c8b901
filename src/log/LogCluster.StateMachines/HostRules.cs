namespace LogCluster.StateMachines;

/// <summary>
/// The safety rules of a state machine host, each a pure function. Production always uses these rules. Tests override one at a time, to
/// prove that their checks detect the resulting bug.
/// </summary>
public class HostRules
{
    public static readonly HostRules Default = new();

    /// <summary>The high watermark that a reply waits for: everything that the command read or wrote must be committed.</summary>
    public virtual long ReplyAfter(long dependsOnOffset) => dependsOnOffset;

    /// <summary>Returns whether records remain to be applied. A leader must apply the whole log before it runs commands.</summary>
    public virtual bool MustApply(long nextOffset, long logEndOffset) => nextOffset < logEndOffset;

    /// <summary>
    /// Returns whether the host must reload the state after losing leadership, to discard transient state and uncommitted records.
    /// </summary>
    public virtual bool MustForget(bool hasDerivedState, long nextOffset, long committedOffset) =>
        hasDerivedState || nextOffset > committedOffset;
}
