using LogCluster.Core;
using LogCluster.Core.Waiting;

namespace LogCluster.Replication.InSync;

/// <summary>
/// Sends the ISR changes that leaders propose to the controller. Proposals are batched, so a broker failure does not cause one request per
/// partition. Each partition has at most one proposal, which bounds the queue. <see cref="Submit"/> is thread-safe.
/// </summary>
public sealed class InSyncChangeQueue(IInSyncChanges controller, TimeProvider time) : IDisposable
{
    /// <summary>The maximum number of proposals per request, far below the frame size limit.</summary>
    private static int ProposalsPerRequestMax => Knob.Of(4_096);

    /// <summary>The backoff after a failed request, because a controller election may be in progress.</summary>
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(50);

    private readonly Mailbox<Partition> _waiting = new();
    private readonly CancellationTokenSource _stop = new();

    /// <summary>Queues a partition whose pending ISR proposal must be sent.</summary>
    public void Submit(Partition partition) => _waiting.TryPost(partition);

    public void Stop()
    {
        _waiting.Close();
        _stop.Cancel();
    }

    public void Dispose() => _stop.Dispose();

    /// <summary>Sends queued proposals until <see cref="Stop"/> is called.</summary>
    public async Task RunAsync()
    {
        try
        {
            while (await _waiting.WaitAsync() && !_stop.IsCancellationRequested)
            {
                if (!await SendAsync(NextProposals()))
                    await Task.Delay(RetryInterval, time, _stop.Token);
            }
        }
        catch (OperationCanceledException)
        {
            // Stop was called.
        }
    }

    /// <summary>
    /// Dequeues the proposals for the next request. Each partition appears once, with its newest proposal, because the controller returns
    /// one result per partition.
    /// </summary>
    private List<(Partition Partition, InSyncProposal Proposal)> NextProposals()
    {
        var (partitions, seen) = (new List<Partition>(), new HashSet<Partition>());
        while (partitions.Count < ProposalsPerRequestMax && _waiting.TryTake(out var partition))
        {
            if (seen.Add(partition))
                partitions.Add(partition);
        }

        // Read only now: newer metadata may have replaced the proposal for which the partition was submitted first.
        var batch = new List<(Partition Partition, InSyncProposal Proposal)>(partitions.Count);
        foreach (var partition in partitions)
        {
            if (partition.PendingProposal is { } proposal)
                batch.Add((partition, proposal));
        }

        return batch;
    }

    /// <summary>Sends proposals to the controller. False when some proposals have to be sent again.</summary>
    private async Task<bool> SendAsync(List<(Partition Partition, InSyncProposal Proposal)> batch)
    {
        if (batch.Count == 0)
            return true;
        IReadOnlyList<AlterPartitionResult>? answers = null;
        try
        {
            answers = await controller.ProposeAsync([.. batch.Select(sent => sent.Proposal)]);
            Invariant.Check(answers.Count == batch.Count);
        }
        catch (IOException)
        {
            // The outcome is unknown. The same proposals are sent again; the partition epoch keeps them from being applied twice.
        }
        catch
        {
            // A proposal that got lost here would block every later change of its ISR.
            foreach (var (partition, _) in batch)
                Submit(partition);
            throw;
        }

        var isDone = true;
        for (var i = 0; i < batch.Count; i++)
        {
            var (partition, proposal) = batch[i];
            if (answers is not null)
            {
                var mustResend = partition.OnAlterPartitionResult(proposal, answers[i]);
                if (!mustResend)
                    continue;
            }

            isDone = false;
            Submit(partition);
        }

        return isDone;
    }
}

/// <summary>Sends proposals to the controller, which alone changes the ISR (AlterPartition, KIP-497).</summary>
public interface IInSyncChanges
{
    /// <summary>
    /// Proposes one change for each of several partitions that this broker leads; the responses come in the order of the proposals. When
    /// the task fails with <see cref="IOException"/> the outcome is unknown, and the caller proposes the same changes again.
    /// </summary>
    Task<IReadOnlyList<AlterPartitionResult>> ProposeAsync(IReadOnlyList<InSyncProposal> proposals);
}
