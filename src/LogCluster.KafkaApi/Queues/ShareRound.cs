using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.KafkaApi.Requests;
using LogCluster.Messaging.Queues;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Queues;

/// <summary>
/// One request of a share session: it acknowledges, then acquires, and then waits until both are stored, which mostly takes one write.
/// Belongs to that request.
/// </summary>
internal sealed class ShareRound(BrokerEnvironment node, RequestContext context, ShareSession session) : IOffsetWaiter
{
    /// <summary>A waiting fetch looks this often whether its client is still there.</summary>
    public static readonly TimeSpan ShortWaitMax = TimeSpan.FromSeconds(1);

    private readonly SortedDictionary<TopicIdPartition, ShareOutcome> _outcomes = [];
    private readonly List<(OffsetMonitor Monitor, long Seen)> _watched = [];
    private readonly OffsetMonitor _wakes = new(node.Time);
    private QueueSettings? _settings;
    private bool _lacksTokens;

    public int LockMs => (_settings ?? QueueSettings.Of(session.GroupId, node.Live.Current, node.Metadata.Current)).LockMs;

    /// <summary>The partitions that the request named, and those with records or an error.</summary>
    public IEnumerable<IGrouping<Uuid, ShareOutcome>> Outcomes => _outcomes.Values.GroupBy(outcome => outcome.Id.TopicId);

    /// <summary>Adds a partition to the session.</summary>
    public void Add(TopicIdPartition id)
    {
        var (error, queue) = Open(id);
        OutcomeOf(id).Error = error;
        // Unknown ids stay out, so a session cannot grow without end.
        if (id.Partition < 0 || !(id.Partition < node.Metadata.Current.FindTopic(id.TopicId)?.Partitions.Count))
            return;
        if (session.Partitions.Add(id))
            queue?.Verify();
    }

    public void Acknowledge(TopicIdPartition id, List<Acknowledgement> acknowledgements, bool mayRenew)
    {
        var (outcome, (error, queue)) = (OutcomeOf(id), Open(id));
        if (queue is not null)
            error =
                outcome.Acknowledged is null && Acknowledgement.AreValid(acknowledgements, mayRenew)
                    ? queue.Acknowledge(session.MemberId, acknowledgements)
                    : ErrorCode.InvalidRequest;
        (outcome.AcknowledgeError, outcome.Acknowledged) = (error, error == ErrorCode.None ? queue : null);
    }

    /// <summary>Waits until some partition has records or an error.</summary>
    public async Task AcquireAsync(AcquireLimits limits, TimeSpan maxWait)
    {
        var startedAt = node.Time.GetTimestamp();
        while (!session.IsEnded && context.Usage is not { HasFetchDebt: true })
        {
            AcquireOnce(limits);
            var left = maxWait - node.Time.GetElapsedTime(startedAt);
            if (
                left <= TimeSpan.Zero
                || _watched.Count == 0
                || _outcomes.Values.Any(outcome => outcome.Taken is not null || outcome.Error != ErrorCode.None)
            )
                return;
            foreach (var outcome in _outcomes.Values)
                outcome.StoringAcknowledgements ??= outcome.Acknowledged?.StoreAsync();
            var (seen, longest) = (_wakes.Current, _lacksTokens ? GroupRate.Pause : ShortWaitMax);
            var watches = _lacksTokens ? [] : _watched.ConvertAll(watched => watched.Monitor.Register(watched.Seen + 1, this));
            await Task.Yield();
            await _wakes.WaitForAsync(seen + 1, left < longest ? left : longest);
            watches.ForEach(watch => watch?.Dispose());
            if (maxWait > ShortWaitMax && context.Connection.IsAbandoned)
                return;
        }
    }

    public void Signal(WaitOutcome outcome) => _wakes.Advance(_wakes.Current + 1);

    /// <summary>Afterwards the outcomes are final, and own their records.</summary>
    public async Task CompleteAsync(bool endsSession)
    {
        if (endsSession)
            node.Queues.Sessions.End(session, mayStillWork: false);
        var storing = _outcomes
            .Values.Select(outcome =>
                (outcome, outcome.StoringAcknowledgements ?? outcome.Acknowledged?.StoreAsync(), outcome.Source?.StoreAsync())
            )
            .ToList();
        foreach (var (outcome, acknowledgements, delivery) in storing)
        {
            if (acknowledgements is not null)
                outcome.AcknowledgeError = await acknowledgements;
            if (delivery is not null)
                Deliver(outcome, outcome.Source!, await delivery == ErrorCode.None);
        }
    }

    private void Deliver(ShareOutcome outcome, SharePartition queue, bool isStored)
    {
        var records = isStored && !session.IsEnded && !context.Connection.IsAbandoned ? queue.Log.Read(outcome.Taken!) : null;
        if (records is null)
        {
            queue.Undo(outcome.Taken!);
            return;
        }
        (outcome.Records, outcome.Acquired) = (records.Value, outcome.Taken!.Ranges);
        context.Usage?.ChargeBytes(QuotaKeys.Consume, outcome.Records.Length);
        node.Traffic.OnFetched(outcome.Records.Length);
        node.Metrics?.Fetched(queue.Source.TopicPartition.Topic, outcome.Records.Length, ErrorCode.None);
    }

    private void AcquireOnce(AcquireLimits limits)
    {
        _watched.Clear();
        _lacksTokens = false;
        // Each request begins with another partition, so that a backlog in one does not starve the others.
        var first = session.NextEpoch % Math.Max(session.Partitions.Count, 1);
        foreach (var id in session.Partitions.Skip(first).Concat(session.Partitions.Take(first)))
        {
            var (error, queue) = Open(id);
            Acquisition? taken = null;
            if (queue is not null)
                (error, taken) = AcquireFrom(queue, limits);
            if (error != ErrorCode.None)
                OutcomeOf(id).Error = error;
            if (taken is null)
                continue;
            var outcome = OutcomeOf(id);
            (outcome.Error, outcome.Source, outcome.Taken) = (ErrorCode.None, queue, taken);
            limits = limits with
            {
                Records = limits.Records - taken.Records.Count,
                Bytes = limits.Bytes - taken.SizeBytes,
                HasOthers = true,
            };
            if (limits.Records <= 0 || limits.Bytes <= 0 || taken.IsLastAttempt)
                return;
        }
    }

    private (ErrorCode Error, Acquisition? Taken) AcquireFrom(SharePartition queue, AcquireLimits limits)
    {
        _watched.Add((queue.Offers, queue.Offers.Current));
        _watched.Add((queue.Source.HighWatermark, queue.Source.HighWatermark.Current));
        var rate = queue.Group.Settings.RecordsPerSecond;
        if (rate == 0)
            return queue.Acquire(session.MemberId, limits);
        var tokens = queue.Group.Rate.Take(limits.Records, rate);
        _lacksTokens |= tokens == 0;
        var result = tokens == 0 ? default : queue.Acquire(session.MemberId, limits with { Records = tokens, CompletesBatch = false });
        queue.Group.Rate.Return(tokens - (result.Taken?.Records.Count ?? 0));
        return result;
    }

    /// <summary>Checks the access each time, because a session outlasts changes of the ACLs.</summary>
    private (ErrorCode Error, SharePartition? Queue) Open(TopicIdPartition id)
    {
        if (context.Access.CheckTopic(AclOperation.Read, byId: true, id.TopicId, null) is { } denial)
            return (denial.Code, null);
        if (node.Partitions.Find(id.TopicId, id.Partition) is null)
            return (node.MissingPartition(byId: true, id.TopicId, "", id.Partition), null);
        var queue = node.Queues.Partitions.Open(new(session.GroupId, id));
        _settings ??= queue?.Group.Settings;
        return (queue is null ? ErrorCode.NotLeaderOrFollower : ErrorCode.None, queue);
    }

    private ShareOutcome OutcomeOf(TopicIdPartition id) =>
        _outcomes.TryGetValue(id, out var known) ? known : _outcomes[id] = new ShareOutcome(id);
}

/// <summary>The part of one partition in a <see cref="ShareRound"/>.</summary>
internal sealed record ShareOutcome(TopicIdPartition Id)
{
    public ErrorCode Error { get; set; }

    public ErrorCode AcknowledgeError { get; set; }

    public SharePartition? Acknowledged { get; set; }

    public Task<ErrorCode>? StoringAcknowledgements { get; set; }

    public SharePartition? Source { get; set; }

    public Acquisition? Taken { get; set; }

    public RecordData Records { get; set; } = RecordData.Empty;

    public List<ShareFetchResponse.AcquiredRecords> Acquired { get; set; } = [];

    /// <summary>The id and epoch of the leader after NOT_LEADER_OR_FOLLOWER (KIP-951); -1 if it is unknown, and 0 otherwise.</summary>
    public (int Id, int Epoch) LeaderIn(LeaderHints hints)
    {
        if (Error != ErrorCode.NotLeaderOrFollower && AcknowledgeError != ErrorCode.NotLeaderOrFollower)
            return default;
        return hints.Find(Id.TopicId, "", Id.Partition) is var (leader, epoch) ? (leader.Value, epoch.Value) : (-1, -1);
    }
}
