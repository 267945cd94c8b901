using LogCluster.Core.Buffers;
using LogCluster.Core.Security;

namespace LogCluster.Node.Records;

/// <summary>
/// A produce call that the <see cref="ProduceForwarder"/> can send to another leader. It has a copy of the records, because an append
/// changes them in place. Create it before the append, in the order of the connection's requests. Disposing it ends its turn.
/// </summary>
public sealed class ForwardableCall : IDisposable
{
    private readonly PooledBuffer _copy;

    /// <param name="rent">Returns a buffer of this size, which a memory budget counts.</param>
    public ForwardableCall(ProduceCall call, Caller caller, ForwardingLane lane, Func<int, PooledBuffer> rent)
    {
        (Call, Caller, Lane) = (call, caller, lane);
        _copy = rent(call.Batches.Sum(batch => batch.Records.Length));
        var free = _copy.Memory;
        foreach (var batch in call.Batches)
        {
            batch.Records.Memory.CopyTo(free);
            Batches.Add(new(batch, free[..batch.Records.Length]));
            free = free[batch.Records.Length..];
        }

        Turn = lane.Enter();
    }

    internal ProduceCall Call { get; }

    internal Caller Caller { get; }

    internal ForwardingLane Lane { get; }

    internal ForwardingLane.Turn Turn { get; }

    internal List<CopiedBatch> Batches { get; } = [];

    public void Dispose()
    {
        _copy.Dispose();
        Turn.Sent.TrySetResult();
        Turn.Ended.TrySetResult();
    }
}

/// <summary>A batch, with its records as the client sent them.</summary>
internal sealed record CopiedBatch(ProducedBatch Batch, Memory<byte> Records);
