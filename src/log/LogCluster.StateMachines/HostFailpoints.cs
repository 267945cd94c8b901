namespace LogCluster.StateMachines;

/// <summary>
/// Failpoints that inject bugs into a state machine host. Each is a safety decision, written as a pure function. The defaults are the
/// production behavior; only tests and the simulator override them, to prove that their checks detect each bug.
/// </summary>
public class HostFailpoints
{
    public static readonly HostFailpoints None = new();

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
