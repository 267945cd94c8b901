using LogCluster.Metadata.Controllers;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Groups;

/// <summary>
/// This node's part of a consumer group. One loop reports the local members and their merged commits to the coordinator, every second and
/// on demand. The response lists all members, the pause and the pending offset resets; a change makes the local members rebalance.
/// Thread-safe.
/// <para>Invariants: one report is in flight at a time, so commits keep their order. A closed group has no consumer and no commit.</para>
/// </summary>
/// <param name="sync">The lock that the group shares with its table.</param>
/// <param name="onClosed">Removes the group from its table. Called under the lock.</param>
internal sealed class LocalGroup(string id, RocketMqContext node, GroupCommands coordinator, Lock sync, Action onClosed)
{
    private static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(1);

    private readonly Dictionary<RemotingClient, LocalConsumer> _consumers = [];
    private readonly PendingCommits _commits = new();

    /// <summary>The pending resets, and whether a local consumer has moved to each new offset.</summary>
    private Dictionary<TopicPartition, (RocketMqGroup.Position Position, bool IsFollowed)> _resets = [];

    private readonly AsyncSignal _demand = new(node.Time);
    private TaskCompletionSource<MemberList>? _nextReport;
    private bool _isClosed;

    public string Id => id;

    /// <summary>The coordinator's last response; null before the first, and after a rejection.</summary>
    public MemberList? View { get; private set; }

    /// <summary>
    /// Counts the pauses, resets and subscription changes. A pull that overlaps such a change must not return its messages.
    /// </summary>
    public int Revision { get; private set; }

    /// <summary>Adds a connection, or prolongs its stay. Call it under the lock.</summary>
    public void Admit(RemotingClient client)
    {
        Invariant.Check(!_isClosed);
        if (!_consumers.TryGetValue(client, out var consumer))
            _consumers[client] = consumer = new(node.Budgets.Clients.ShareOf(client.Connection.Caller.Principal));
        if (consumer.Member is null)
            consumer.SeenMs = node.MonotonicMs;
    }

    /// <summary>Records a heartbeat, and returns whether the member is new or has changed.</summary>
    public bool Join(RemotingClient client, RocketMqGroup.Client member)
    {
        lock (sync)
        {
            var consumer = _consumers.GetValueOrDefault(client);
            consumer?.SeenMs = node.MonotonicMs;
            var wasMember = consumer?.Member is not null;
            var hasChanged = consumer?.SetMember(member) == true;
            Revision += hasChanged && wasMember ? 1 : 0;
            return hasChanged;
        }
    }

    /// <summary>Removes a connection. Its commits are still stored, and its locks remain until they expire.</summary>
    public void Leave(RemotingClient client)
    {
        lock (sync)
        {
            if (!_consumers.Remove(client, out var consumer))
                return;
            consumer.Dispose();
        }

        _demand.Set();
    }

    public RocketMqGroup.Client? MemberOf(RemotingClient client)
    {
        lock (sync)
            return _consumers.GetValueOrDefault(client)?.Member;
    }

    /// <summary>Returns whether the coordinator lists a member under this client id and user.</summary>
    public bool IsAccepted(RocketMqGroup.Client member) =>
        View is { } view && view.ClientIds.Zip(view.Users).Contains((member.Id, member.User));

    /// <summary>Records the filter of a pull, and returns the other members' filters that may match a message that it skips.</summary>
    public List<MemberList.Filter> ShareFilter(RemotingClient client, RocketMqGroup.Subscription filter)
    {
        lock (sync)
            _consumers.GetValueOrDefault(client)?.SetPulledFilter(filter);
        return Heartbeat.MatchesAll(filter) || View is not { } view
            ? []
            : view.Filters.FindAll(other =>
                other.Subscription.Topic == filter.Topic
                && (other.Subscription.Type, other.Subscription.Expression) != (filter.Type, filter.Expression)
                && (other.MemberCount > 1 || other.ClientId != client.Id)
            );
    }

    /// <inheritdoc cref="LocalConsumer.HasPositionIn"/>
    public bool HasPositionIn(RemotingClient client, MessageQueue queue)
    {
        lock (sync)
            return _consumers.GetValueOrDefault(client)?.HasPositionIn(queue) == true;
    }

    /// <inheritdoc cref="LocalConsumer.TryUse"/>
    public bool TryUse(RemotingClient client, MessageQueue queue)
    {
        lock (sync)
            return _consumers.GetValueOrDefault(client)?.TryUse(queue, node.MonotonicMs) != false;
    }

    /// <inheritdoc cref="LocalConsumer.Forget"/>
    public void Forget(RemotingClient client, MessageQueue queue)
    {
        lock (sync)
            _consumers.GetValueOrDefault(client)?.Forget(queue);
    }

    /// <summary>Queues a commit for the next report. Ignores a position from before a move, or in a deleted or hidden topic.</summary>
    /// <returns>The result, which is valid after <see cref="FlushAsync"/>.</returns>
    public MemberList.CommitResult Commit(RemotingClient client, MessageQueue queue, long offset)
    {
        lock (sync)
        {
            if (_isClosed || !queue.Exists || node.Image.IsHidden(queue.Topic) || !TryUse(client, queue))
                return new();
            if (_consumers.GetValueOrDefault(client)?.IsStale(queue, offset) == true)
                return new();
            var position = queue.At(offset);
            if (_resets.GetValueOrDefault(queue.Key) is { IsFollowed: true } reset)
                position.ResetId = reset.Position.ResetId;
            return _commits.Add(client, position, View?.TimestampMs ?? 0, node.MonotonicMs);
        }
    }

    /// <summary>
    /// Accepts the position of a pull, and queues its commit. After an offset reset, it instead returns the offset that the client must
    /// move to. A pull that is already there completes the reset.
    /// </summary>
    /// <param name="committed">The offset that the pull commits; null for none.</param>
    public long? AcceptPosition(RemotingClient client, MessageQueue queue, long offset, long? committed)
    {
        lock (sync)
        {
            var retainsCommit = client.Dialect.RetainsCommitAfterMove;
            var isReset = false;
            if (_resets.GetValueOrDefault(queue.Key) is ({ } reset, false) && reset.TopicId == queue.TopicId)
            {
                if (offset != reset.Offset || (!retainsCommit && (committed ?? offset) != reset.Offset))
                    return reset.Offset;
                (_resets[queue.Key], committed, isReset) = ((reset, true), offset, true);
            }

            if (retainsCommit && TryUse(client, queue))
                _consumers.GetValueOrDefault(client)?.LimitCommits(queue, offset, committed, isReset);
            if (committed is not null)
                Commit(client, queue, committed.Value);
            return null;
        }
    }

    /// <summary>Reports all earlier changes and commits, and returns the response. Throws <see cref="RemotingException"/>.</summary>
    public async Task<MemberList> FlushAsync(int retryMs = RocketMqContext.RetryMs)
    {
        var view = await node.RetryRequestAsync(DemandReportAsync, one => one.ErrorCode, retryMs);
        RemotingException.ThrowIfFailed(view.ErrorCode, $"use the group {Names.WireGroup(id)}");
        return view;
    }

    /// <summary>Requests a report, and returns its response without retrying.</summary>
    public Task<MemberList> DemandReportAsync()
    {
        lock (sync)
        {
            _demand.Set();
            return _isClosed
                ? Task.FromResult(new MemberList { ErrorCode = ErrorCode.CoordinatorNotAvailable })
                : (_nextReport ??= new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
        }
    }

    /// <summary>Reports until the last consumer has left, or the node stops.</summary>
    public async Task RunAsync()
    {
        using var stopping = node.Host.Stopping.Register(_demand.Close);
        while (true)
        {
            var seen = _demand.Version;
            var (report, commits, waiter) = BuildReport();
            var view = await coordinator.TryCallAsync<MemberList>(id, report) ?? new() { ErrorCode = ErrorCode.CoordinatorNotAvailable };
            foreach (var member in Apply(commits, view))
                member.TryPush(new(RequestCode.NotifyConsumersChanged) { ["consumerGroup"] = Names.WireGroup(id) });
            waiter?.SetResult(view);
            if (TryClose(report))
                return;
            await _demand.WaitAsync(seen, ReportInterval);
        }
    }

    private static IEnumerable<(string, string, string)> FiltersOf(MemberList view) =>
        view.Filters.Select(filter => (filter.Subscription.Topic, filter.Subscription.Type, filter.Subscription.Expression));

    private (MemberReport, List<PendingCommits.Entry>, TaskCompletionSource<MemberList>?) BuildReport()
    {
        lock (sync)
        {
            var monotonicMs = node.MonotonicMs;
            foreach (
                var (gone, _) in _consumers
                    .Where(one => one.Key.IsClosed || monotonicMs - one.Value.SeenMs > ClientTable.IdleMsMax)
                    .ToList()
            )
                Leave(gone);
            var commits = _commits.ToReport(monotonicMs);
            var report = new MemberReport
            {
                Group = id,
                Node = node.Self.Value,
                Members =
                [
                    .. _consumers.Values.Where(consumer => consumer.Member is not null).Select(consumer => consumer.ToReport(monotonicMs)),
                ],
                Commits = commits.ConvertAll(pending => pending.Commit),
            };
            (var waiter, _nextReport) = (_nextReport, null);
            return (report, commits, waiter);
        }
    }

    /// <summary>Applies the response to a report, and returns the connections that must rebalance.</summary>
    private List<RemotingClient> Apply(List<PendingCommits.Entry> commits, MemberList view)
    {
        if (view.ErrorCode.IsRetriable())
            return [];
        lock (sync)
        {
            _commits.Complete(commits, view);
            (var old, View) = (View, view.ErrorCode == ErrorCode.None ? view : null);
            if (View is null)
                return [];
            var followed = _resets.Values.ToDictionary(reset => reset.Position.ResetId, reset => reset.IsFollowed);
            _resets = view.Resets.ToDictionary(
                reset => new TopicPartition(reset.Topic, reset.Partition),
                reset => (reset, followed.GetValueOrDefault(reset.ResetId))
            );
            if (
                old?.IsPaused != view.IsPaused
                || !FiltersOf(old).SequenceEqual(FiltersOf(view))
                || !view.Resets.TrueForAll(reset => followed.ContainsKey(reset.ResetId))
            )
                Revision++;
            return old?.IsPaused == view.IsPaused && old.ClientIds.SequenceEqual(view.ClientIds, StringComparer.Ordinal)
                ? []
                : [.. _consumers.Where(one => one.Value.Member is not null).Select(one => one.Key)];
        }
    }

    private bool TryClose(MemberReport last)
    {
        lock (sync)
        {
            if (!node.IsStopped && (_consumers.Count + _commits.Count + last.Members.Count > 0 || _nextReport is not null))
                return false;
            _consumers.Keys.ToList().ForEach(Leave);
            _commits.Clear();
            _nextReport?.SetResult(new() { ErrorCode = ErrorCode.CoordinatorNotAvailable });
            _isClosed = true;
            onClosed();
            return true;
        }
    }
}
