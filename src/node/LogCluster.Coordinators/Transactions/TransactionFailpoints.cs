namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// The rules behind the guarantees of the transaction coordinator, each a pure function. Production uses this class alone. The simulator
/// replaces single rules with wrong ones, to prove that its checks notice.
/// </summary>
#pragma warning disable CA1852 // The simulator's mistakes derive from it.
internal class TransactionFailpoints
#pragma warning restore CA1852
{
    public static readonly TransactionFailpoints None = new();

    /// <summary>A producer with another epoch has been fenced, or belongs to an earlier transaction.</summary>
    public virtual bool IsCurrent(short epoch, short current) => epoch == current;

    /// <summary>A producer with its last epoch needs another id, because one more epoch remains only to fence it.</summary>
    public virtual bool IsExhausted(short epoch) => epoch >= Transaction.EpochMax;

    /// <summary>A new coordinator cannot know which partitions have their markers already, so it sends all of them again.</summary>
    public virtual bool MustSendAgain(Transaction transaction) => transaction.IsEnding;

    /// <summary>The next transaction of a producer begins when every partition has the marker of the last one.</summary>
    public virtual bool MayBegin(Transaction last) => !last.IsEnding;

    /// <summary>A transaction is complete when no partition waits for its marker.</summary>
    public virtual bool IsComplete(int unmarkedCount) => unmarkedCount == 0;

    /// <summary>A repeated EndTxn gets the response to the first one only if it asks for the same outcome.</summary>
    public virtual bool IsSameOutcome(bool isCommit, bool wasCommit) => isCommit == wasCommit;

    /// <summary>The epoch of the markers, and of the next transaction: above that of every record of this one.</summary>
    public virtual short EpochAfter(short epoch) => (short)Math.Min(epoch + 1, short.MaxValue);

    /// <summary>Kafka gives the largest timeout to a two-phase commit (KIP-939), which only its outer coordinator may end.</summary>
    public virtual bool HasTimedOut(Transaction transaction, long openMs) =>
        transaction.TimeoutMs != int.MaxValue && openMs > transaction.TimeoutMs;
}
