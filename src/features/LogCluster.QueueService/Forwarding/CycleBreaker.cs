using LogCluster.Core;
using LogCluster.Protocol.Amqp;
using LogCluster.Protocol.Rpc;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Forwarding;

/// <summary>
/// Bounds a dead-letter cycle that fans out. Each round adds copies without a publisher that an operator's length limit could reject.
/// <para>
/// A letter that has returned to this queue and has several targets is <i>paused</i> while any queue along the dead-letter chain has a
/// backlog of <see cref="BacklogMax"/>. It stays at its source, and is routed when that backlog has drained. A paused letter is
/// <i>multiplying</i> if it has already passed through several of its targets. Such letters count as backlog themselves, because each would
/// return more than once. Enough of them stop the cycle until a binding or the policy is removed.
/// </para>
/// Only the loop of the queue leader calls it.
/// </summary>
internal sealed class CycleBreaker(AmqpQueue queue, ForwardServices services)
{
    public const int BacklogMax = 1_000;

    private const int SurveyIntervalMs = 200;

    /// <summary>The number of letters after which a survey starts early, so that the bound does not depend on throughput.</summary>
    private const int LettersPerSurvey = 100;

    private readonly HashSet<long> _paused = [];
    private readonly HashSet<long> _multiplying = [];
    private bool _awaitsResumption;
    private long _surveyAtMs = long.MinValue;
    private int _pollCount;
    private volatile bool _isSurveying;
    private volatile bool _hasBacklog;

    public static WaitReason Reason { get; } =
        WaitReason.Other(
            "a dead-letter cycle copies them beyond the length limit of an operator policy; "
                + "consume the full queues, or unbind all but one queue from the dead-letter exchange"
        );

    public bool HasPaused => _paused.Count > 0;

    public int MultiplyingCount => _multiplying.Count;

    /// <summary>Returns true if a letter must not be routed to its targets yet.</summary>
    public bool TryPause(long offset, AmqpMessage letter, List<AmqpQueue> targets)
    {
        Invariant.Check(!_paused.Contains(offset) && _multiplying.Count <= _paused.Count);
        var deaths = DeadLetters.CountsByQueue(letter);
        if (deaths.GetValueOrDefault(queue.Name) < 2 || !PollBacklog())
            return false;
        _paused.Add(offset);
        if (targets.Count(target => deaths.ContainsKey(target.Name)) > 1)
            _multiplying.Add(offset);
        _awaitsResumption = true;
        return true;
    }

    /// <summary>Forgets a letter that is routed again or discarded.</summary>
    public void Remove(long offset)
    {
        _paused.Remove(offset);
        _multiplying.Remove(offset);
    }

    /// <summary>Returns true once when the backlog has drained, so that the paused letters must be routed again.</summary>
    public bool TryResume()
    {
        if (!_awaitsResumption || PollBacklog())
            return false;
        _awaitsResumption = false;
        return true;
    }

    /// <summary>Returns the result of the last survey of the chain, and starts the next survey if it is due.</summary>
    private bool PollBacklog()
    {
        _pollCount++;
        if (!_isSurveying && (_pollCount >= LettersPerSurvey || services.Node.MonotonicMs >= _surveyAtMs))
        {
            (_isSurveying, _pollCount, _surveyAtMs) = (true, 0, services.Node.MonotonicMs + SurveyIntervalMs);
            services.Node.Spawn(SurveyAsync);
        }

        return _hasBacklog;
    }

    private async Task SurveyAsync()
    {
        if (await services.Writers.Rooms.ForPublishersAsync(queue) is var (_, chain))
        {
            await chain.FindFullTargetsAsync();
            _hasBacklog = chain.LargestBacklog >= BacklogMax;
        }

        _isSurveying = false;
    }
}
