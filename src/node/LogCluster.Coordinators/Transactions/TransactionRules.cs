namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// The transaction coordinator's safety rules, each a pure function. Production uses only this class. The simulator overrides individual
/// rules to inject bugs, and verifies that its checks detect them.
/// </summary>
#pragma warning disable CA1852 // The simulator's injected bugs derive from it.
internal class TransactionRules
#pragma warning restore CA1852
{
    public static readonly TransactionRules Default = new();

    /// <summary>Returns whether a producer epoch is current. Any other epoch is fenced, or belongs to an earlier transaction.</summary>
    public virtual bool IsCurrent(short epoch, short current) => epoch == current;

    /// <summary>Returns whether a producer requires a new id, because its only remaining epoch is reserved for fencing.</summary>
    public virtual bool IsExhausted(short epoch) => epoch >= Transaction.EpochMax;

    /// <summary>
    /// Returns whether a new coordinator must resend a transaction's markers. It resends all, because it cannot know which were written.
    /// </summary>
    public virtual bool MustSendAgain(Transaction transaction) => transaction.IsEnding;

    /// <summary>Allows a producer's next transaction only after every partition has the previous transaction's marker.</summary>
    public virtual bool MayBegin(Transaction last) => !last.IsEnding;

    /// <summary>Returns whether a transaction is complete, because every partition has received its marker.</summary>
    public virtual bool IsComplete(int unmarkedCount) => unmarkedCount == 0;

    /// <summary>Returns whether a repeated EndTxn requests the same outcome. Only then does it receive the original response.</summary>
    public virtual bool IsSameOutcome(bool isCommit, bool wasCommit) => isCommit == wasCommit;

    /// <summary>
    /// Returns the epoch for the markers and the next transaction. It exceeds the epoch of every record in the ending transaction.
    /// </summary>
    public virtual short EpochAfter(short epoch) => (short)Math.Min(epoch + 1, short.MaxValue);

    /// <summary>
    /// Returns whether a transaction has exceeded its timeout. Kafka uses the maximum timeout for a two-phase commit (KIP-939), which only
    /// its external coordinator may end.
    /// </summary>
    public virtual bool HasTimedOut(Transaction transaction, long openMs) =>
        transaction.TimeoutMs != int.MaxValue && openMs > transaction.TimeoutMs;

    /// <summary>
    /// Returns whether EndTxn waits for the markers before it responds. An application that reads after its commit would otherwise miss
    /// its own records.
    /// </summary>
    public virtual bool WaitsForMarkers() => true;

    /// <summary>
    /// Returns the transaction state to persist, which must include every field. Without the replaced epoch, the next coordinator would
    /// fence a producer that retries its epoch bump (KAFKA-20357).
    /// </summary>
    public virtual Transaction Stored(Transaction transaction) => transaction;
}
