using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.QueueService.Runtime;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Finds the message that crashes its consumers, without charging the rest of their prefetch (docs/internals/queues.md#amqp-10). A message
/// that has lost several consumers is a suspect. A link that receives one pauses, so that the next crash counts against that message. The
/// pause is limited, because the client may acknowledge only whole batches. Use it under the window's lock.
/// <code>
/// free --receives a suspect--> paused --timeout--> resumed; either state ends when the link no longer holds the suspect
/// </code>
/// </summary>
internal sealed class SuspectIsolation(ConsumerScheduler turns, AmqpContext node)
{
    /// <summary>A single lost connection is usually a restart or a network failure.</summary>
    private const int LossCountMin = 2;

    /// <summary>The first pause. It doubles with each failure, so that a slow but healthy message eventually completes alone.</summary>
    private const long PauseMsMin = 1_000;
    private const int DoublingsMax = 9;

    private readonly Dictionary<AttachedChannel, (OpenRecord Suspect, long ResumeAtMs)> _trials = [];

    /// <summary>The monotonic time at which the next pause ends.</summary>
    public long DueMs =>
        _trials.Count == 0 ? long.MaxValue : _trials.Min(trial => trial.Key.IsPaused ? trial.Value.ResumeAtMs : long.MaxValue);

    public void OnDelivered(OpenRecord record, AttachedChannel channel)
    {
        Invariant.Check(!channel.IsPaused);
        if (record.LossCount >= LossCountMin && channel.IsLink)
            channel.IsPaused = _trials.TryAdd(
                channel,
                (record, node.MonotonicMs + (PauseMsMin << Math.Min((int)record.DeliveryCount, DoublingsMax)))
            );
    }

    /// <summary>Resumes the links that have settled their suspects, or whose pauses have ended.</summary>
    public void Resume()
    {
        foreach (var (channel, (suspect, resumeAtMs)) in _trials)
        {
            if (suspect.Holder != channel)
                _trials.Remove(channel);
            else if (!channel.IsPaused || node.MonotonicMs < resumeAtMs)
                continue;
            channel.IsPaused = false;
            foreach (var consumer in channel.Consumers.Values)
                turns.Line(consumer);
        }
    }
}
