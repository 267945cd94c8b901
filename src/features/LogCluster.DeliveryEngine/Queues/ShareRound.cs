using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Records;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Processes one share session request: acknowledges records, acquires records, and waits until both changes are stored, usually in one
/// write. Only that request may use the instance.
/// <para>
/// Invariants: it acquires from a partition at most once. It completes once, and then has delivered or undone each acquisition. Records
/// leave only after their delivery is stored.
/// </para>
/// </summary>
public sealed class ShareRound : IOffsetWaiter
{
    /// <summary>The maximum record bytes per round, because scattered batches are copied into one buffer.</summary>
    private const int BytesMax = 4 << 20;

    /// <summary>The interval at which a waiting fetch checks that its client is still connected.</summary>
    private static readonly TimeSpan ShortWaitMax = TimeSpan.FromSeconds(1);

    /// <summary>The node services for authorization, quotas and traffic metrics.</summary>
    private readonly RecordContext _node;

    /// <summary>The session manager, which owns the session and looks up the group's queues.</summary>
    private readonly ShareSessions _sessions;

    /// <summary>The cluster metadata, used to check that a partition exists on any broker.</summary>
    private readonly MetadataCache _metadata;

    /// <summary>The sender of this request.</summary>
    private readonly Client _client;

    /// <summary>The share session, which outlives the round. Another thread may close it at any time.</summary>
    private readonly ShareSession _session;

    /// <summary>The per-partition results, in response order.</summary>
    private readonly SortedDictionary<TopicIdPartition, ShareOutcome> _outcomes = [];

    /// <summary>The monitors that announce new records, each with its value before the last attempt to acquire.</summary>
    private readonly List<(SharePartition Queue, long Offers, long HighWatermark)> _watched = [];

    /// <summary>Signalled when any monitor in <c>_watched</c> advances.</summary>
    private readonly AsyncSignal _wakes;

    /// <summary>The settings of the group; null until the round has opened a queue.</summary>
    private QueueSettings? _settings;

    /// <summary>Whether the group's rate limit blocked the last attempt. No monitor announces tokens, so the round polls.</summary>
    private bool _lacksTokens;

    /// <summary>
    /// Whether the round is completing. Further acknowledgements and acquisitions are forbidden, because the response would not wait for
    /// their write.
    /// </summary>
    private bool _isCompleting;

    internal ShareRound(RecordContext node, ShareSessions sessions, MetadataCache metadata, Client client, ShareSession session)
    {
        _node = node;
        _sessions = sessions;
        _metadata = metadata;
        _client = client;
        _session = session;
        _wakes = new(node.Time);
    }

    /// <summary>How long the member holds the records that it acquires.</summary>
    public int LockMs => (_settings ?? _sessions.SettingsOf(_session)).LockMs;

    /// <summary>The results by topic, for requested partitions and partitions with records or an error.</summary>
    public IEnumerable<IGrouping<Uuid, ShareOutcome>> Outcomes => _outcomes.Values.GroupBy(outcome => outcome.Id.TopicId);

    /// <summary>Adds a partition to the session.</summary>
    public void Add(TopicIdPartition id)
    {
        var (error, queue) = Open(id);
        OutcomeOf(id).Error = error;
        // Unknown ids stay out, so a session cannot grow without end.
        if (id.Partition < 0 || !(id.Partition < _metadata.Current.FindTopic(id.TopicId)?.Partitions.Count))
            return;
        if (_session.Add(id))
            queue?.Verify();
    }

    /// <summary>Removes partitions from the session.</summary>
    public void Forget(IEnumerable<TopicIdPartition> ids) => _session.Remove(ids);

    /// <summary>Accepts, releases or rejects records that the member holds. A round may acknowledge each partition once.</summary>
    public void Acknowledge(TopicIdPartition id, List<Acknowledgement> acknowledgements, bool mayRenew)
    {
        Invariant.Check(!_isCompleting);
        var outcome = OutcomeOf(id);
        var (error, queue) = Open(id);
        if (queue is not null)
            error =
                outcome.Acknowledged is null && Acknowledgement.AreValid(acknowledgements, mayRenew)
                    ? queue.Acknowledge(_session.MemberId, acknowledgements)
                    : ErrorCode.InvalidRequest;
        outcome.AcknowledgeError = error;
        outcome.Acknowledged = error == ErrorCode.None ? queue : null;
    }

    /// <summary>
    /// Acquires records, waiting until a partition has records or an error. The client's quota may lower the limit of bytes.
    /// </summary>
    /// <param name="requestBytes">The size of the request, which a long wait holds in memory.</param>
    /// <param name="completeNow">Stops the wait early, as if it had timed out.</param>
    public async Task AcquireAsync(AcquireLimits limits, int waitMsMax, int requestBytes, CancellationToken completeNow = default)
    {
        limits = limits with { Bytes = Math.Clamp(limits.Bytes, 0, Math.Min(BytesMax, _node.Quotas.FetchBytesMax(_client))) };
        using var wait = BudgetedWait.Begin(
            _node.WaitingBudget,
            _client.Caller.Principal,
            waitMsMax,
            ShortWaitMax,
            _session.Partitions.Count,
            requestBytes
        );
        var startedAt = _node.Time.GetTimestamp();
        while (!_session.IsEnded && !_node.Quotas.IsOverFetchQuota(_client))
        {
            AcquireOnce(limits);
            var left = wait.Time - _node.Time.GetElapsedTime(startedAt);
            if (
                left <= TimeSpan.Zero
                || completeNow.IsCancellationRequested
                || _watched.Count == 0
                || _outcomes.Values.Any(outcome => outcome.Taken is not null || outcome.Error != ErrorCode.None)
            )
                return;
            foreach (var outcome in _outcomes.Values)
                outcome.StoringAcknowledgements ??= outcome.Acknowledged?.StoreAsync();
            var seen = _wakes.Version;
            using var wake = completeNow.Register(static round => ((ShareRound)round!).Signal(WaitOutcome.Interrupted), this);
            var longest = _lacksTokens ? GroupRate.Pause : ShortWaitMax;
            var watches = _lacksTokens ? [] : Watch();
            await Task.Yield();
            await _wakes.WaitAsync(seen, left < longest ? left : longest);
            watches.ForEach(watch => watch?.Dispose());
            if (wait.Time > ShortWaitMax && _client.Connection.IsAbandoned)
                return;
        }
    }

    public void Signal(WaitOutcome outcome) => _wakes.Set();

    /// <summary>Subscribes to notifications of records released or appended since the last acquire attempt.</summary>
    private List<IDisposable?> Watch()
    {
        var watches = new List<IDisposable?>(2 * _watched.Count);
        foreach (var (queue, offers, highWatermark) in _watched)
        {
            watches.Add(queue.Offers.Register(offers, this));
            watches.Add(queue.Source.HighWatermark.Register(highWatermark + 1, this));
        }

        return watches;
    }

    /// <summary>Waits until the round's changes are stored. Afterwards the outcomes are final, and own their records.</summary>
    public async Task CompleteAsync(bool endsSession)
    {
        Invariant.Check(!_isCompleting);
        _isCompleting = true;
        var startedAt = _node.Time.GetTimestamp();
        if (endsSession)
            _sessions.End(_session, mayStillWork: false);
        var storing = _outcomes
            .Values.Select(outcome =>
                (outcome, outcome.StoringAcknowledgements ?? outcome.Acknowledged?.StoreAsync(), outcome.Source?.StoreAsync())
            )
            .ToList();
        foreach (var (outcome, acknowledgements, delivery) in storing)
        {
            if (acknowledgements is not null)
                outcome.AcknowledgeError = await acknowledgements;
            if (outcome.Source?.Source.Log.View.HasRemotePart == true)
                await outcome.Source.Log.LoadAsync(outcome.Taken!.Records, ShortWaitMax);
            if (delivery is not null)
                Deliver(outcome, outcome.Source!, await delivery == ErrorCode.None);
            Invariant.Check(outcome.Acquired.Count == 0 || outcome.Error == ErrorCode.None);
        }
        // One slow write holds up the response, while the member's locks run in all partitions.
        if (_node.Time.GetElapsedTime(startedAt).TotalMilliseconds > _settings?.StallMs)
            _sessions.Excuse(_session);
    }

    private void Deliver(ShareOutcome outcome, SharePartition queue, bool isStored)
    {
        Invariant.Check(outcome is { Taken: not null, Acquired: [] });
        var records = isStored && !_session.IsEnded && !_client.Connection.IsAbandoned ? queue.Log.Read(outcome.Taken) : null;
        if (records is null)
        {
            queue.Undo(outcome.Taken);
            return;
        }
        outcome.Records = records.Value;
        outcome.Acquired = outcome.Taken.Ranges;
        _node.OnConsumed(_client, outcome.Records.Length);
        _client.Connection.Activity.OnTopic(queue.Source.TopicPartition.Topic, outcome.Records.Length);
        _node.Metrics?.Fetched(queue.Source.TopicPartition.Topic, outcome.Records.Length, ErrorCode.None);
    }

    private void AcquireOnce(AcquireLimits limits)
    {
        Invariant.Check(!_isCompleting);
        _watched.Clear();
        _lacksTokens = false;
        // Partitions take turns at being served first, so that a backlog in one does not starve the others.
        var partitions = _session.Partitions;
        var first = partitions.TakeWhile(id => _session.LastServedFirst is { } last && id.CompareTo(last) <= 0).Count();
        foreach (var id in partitions.Skip(first).Concat(partitions.Take(first)))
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
            Invariant.Check(outcome.Taken is null && queue is not null);
            outcome.Error = ErrorCode.None;
            outcome.Source = queue;
            outcome.Taken = taken;
            if (!limits.HasOthers)
                _session.LastServedFirst = id;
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
        _watched.Add((queue, queue.Offers.Version, queue.Source.HighWatermark.Current));
        var result = queue.Group.Rate.Acquire(queue, _session.MemberId, limits, out var lacksTokens);
        _lacksTokens |= lacksTokens;
        return result;
    }

    /// <summary>Authorizes and opens a partition's queue. Access is checked each time, because ACLs may change during a session.</summary>
    private (ErrorCode Error, SharePartition? Queue) Open(TopicIdPartition id)
    {
        var topic = TopicKey.WithId(id.TopicId);
        if (_node.CheckAccess(_client, AclOperation.Read, topic) is { } denial)
            return (denial.Code, null);
        if (_node.Partitions.Find(topic, id.Partition) is null)
            return (_node.Partitions.WhyMissing(topic, id.Partition), null);
        var queue = _sessions.Open(_session, id);
        _settings ??= queue?.Group.Settings;
        return (queue is null ? ErrorCode.NotLeaderOrFollower : ErrorCode.None, queue);
    }

    private ShareOutcome OutcomeOf(TopicIdPartition id) =>
        _outcomes.TryGetValue(id, out var known) ? known : _outcomes[id] = new ShareOutcome(id);
}

/// <summary>The result of a <see cref="ShareRound"/> for one partition.</summary>
public sealed record ShareOutcome(TopicIdPartition Id)
{
    /// <summary>The fetch error for this partition.</summary>
    public ErrorCode Error { get; set; }

    /// <summary>The error if the acknowledgements were rejected, or might not have been stored.</summary>
    public ErrorCode AcknowledgeError { get; set; }

    /// <summary>The queue that applied the acknowledgements; null if there were none.</summary>
    internal SharePartition? Acknowledged { get; set; }

    /// <summary>The task that stores the acknowledgements, if it started before the wait for records.</summary>
    internal Task<ErrorCode>? StoringAcknowledgements { get; set; }

    /// <summary>The queue that supplied <see cref="Taken"/>. After a reload, it differs from <c>Acknowledged</c>.</summary>
    internal SharePartition? Source { get; set; }

    /// <summary>The lock on the records in the response; null if none were acquired.</summary>
    internal Acquisition? Taken { get; set; }

    /// <summary>The batches of the acquired records, or excerpts of them.</summary>
    public RecordData Records { get; set; } = RecordData.Empty;

    /// <summary>The offset ranges within <c>Records</c> that the member acquired.</summary>
    public List<ShareFetchResponse.AcquiredRecords> Acquired { get; set; } = [];
}
