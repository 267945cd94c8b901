using System.Collections.Immutable;
using LogCluster.Coordinators.Shards;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Protocol;
using LogCluster.Replication;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// The transaction coordinator of a node: the transactional ids of the partitions of <c>__transaction_state</c> that it leads. Thread-safe.
/// </summary>
public sealed class TransactionCoordinator : ICoordinator
{
    private readonly TransactionSettings _settings;
    private readonly ITransactionContext _context;
    private readonly IMarkerSender _markers;
    private readonly TimeProvider _time;
    private readonly CoordinatorShards<TransactionStateMachine> _shards;
    private readonly AsyncLock _patternLock = new();
    private volatile bool _hasQueueCommits;

    public TransactionCoordinator(TransactionSettings settings, ITransactionContext context, IMarkerSender markers, TimeProvider time)
    {
        (_settings, _context, _markers, _time) = (settings, context, markers, time);
        _shards = new CoordinatorShards<TransactionStateMachine>(context, Open);
        Commits = new(time);
    }

    /// <summary>Lets a backup pause commits briefly.</summary>
    public CommitGate Commits { get; }

    /// <summary>Whether this node has sent the outcome of an AMQP transaction since it started.</summary>
    public bool HasQueueCommits => _hasQueueCommits;

    /// <summary>Sends outcomes to queues, once the queue service has started.</summary>
    public ExtensionPoint<IQueueOutcomeSender> Queues { get; } = new();

    public int PartitionCount
    {
        get => _shards.PartitionCount;
        set => _shards.PartitionCount = value;
    }

    /// <summary>The shards that this node leads, exposed for the simulator.</summary>
    internal IEnumerable<Shard<TransactionStateMachine>> Shards => _shards.All;

    private StateMachineHost<TransactionStateMachine> Open(IReplicatedLog log)
    {
        var shard = log.TopicPartition.Partition;
        var machine = new TransactionStateMachine(shard, log.LeaderEpoch, _settings, _context, SendMarkers);
        return new(log, machine, _time)
        {
            FailureReport = reason => _context.OnFailure(shard, reason),
            SkipsDamage = true,
            Rules = _settings.HostRules,
        };
    }

    private void SendMarkers(PendingMarkers pending)
    {
        if (pending.Producer.TransactionalId.StartsWith(QueueParticipants.IdPrefix, StringComparison.Ordinal))
            _hasQueueCommits = true;
        _markers.Send(pending, this);
    }

    public void Lead(int partition, IReplicatedLog log) => _shards.Lead(partition, log);

    public void Resign(int partition) => _shards.Resign(partition);

    public Task<int?> CountLoadedAsync(int partition) => _shards.CountLoadedAsync(partition, machine => machine.Table.All.Count());

    public Task StopAsync() => _shards.StopAsync();

    /// <summary>
    /// Fences earlier producers of the transactional id, aborts their open transaction, and returns the producer id and epoch to use from
    /// now on.
    /// </summary>
    public async Task<InitProducerIdResponse> InitProducerAsync(InitProducerIdRequest request)
    {
        Invariant.Check(request.TransactionalId is not null);
        if (
            request.TransactionalId.Length == 0
            || (request.ProducerId == Transaction.NoProducerId) != (request.ProducerEpoch == Transaction.NoEpoch)
        )
            return Response(ProducerGrant.Rejected(ErrorCode.InvalidRequest));
        if (request.TransactionTimeoutMs <= 0 || request.TransactionTimeoutMs > _settings.TimeoutMsMax)
            return Response(ProducerGrant.Rejected(ErrorCode.InvalidTransactionTimeout));
        var init = new ProducerInit(
            request.TransactionalId,
            request.TransactionTimeoutMs,
            request.ProducerId == Transaction.NoProducerId ? null : (request.ProducerId, request.ProducerEpoch),
            null
        );
        return Response(
            await AfterEndAsync(
                init.TransactionalId,
                () => GrantAsync(init.TransactionalId, (machine, freshId) => Init(machine, init with { FreshProducerId = freshId })),
                grant => grant.Error
            )
        );

        static InitProducerIdResponse Response(ProducerGrant grant) =>
            new()
            {
                ErrorCode = grant.Error,
                ProducerId = grant.ProducerId,
                ProducerEpoch = grant.ProducerEpoch,
            };
    }

    private Decision<ProducerGrant> Init(TransactionStateMachine machine, ProducerInit init)
    {
        var id = init.TransactionalId;
        var count = machine.Table.Find(id) is null ? TransactionTable.WeightOf(id) : 0;
        if (_shards.FindExceeded(id, LimitKeys.TransactionalIds, count, other => other.Table.Counts) is not { } limit)
            return machine.InitProducer(init);
        if (machine.InitInPlaceOfIdle(init, Tenants.PrefixOf(limit.Tenant)) is { } decision)
            return decision;
        _context.OnLimitReached(limit);
        return ProducerGrant.Rejected(ErrorCode.PolicyViolation);
    }

    /// <summary>Adds partitions to a producer's open transaction, or starts a new transaction.</summary>
    /// <param name="hasOwnEpoch">The producer adds partitions by producing to them (KIP-890).</param>
    /// <param name="waits">
    /// True to wait a moment for the end of the last transaction. Other brokers must not wait here, as their requests for all producers
    /// share a connection.
    /// </param>
    public Task<ErrorCode> AddPartitionsAsync(
        TransactionalProducer producer,
        IReadOnlyCollection<TopicPartition> partitions,
        bool hasOwnEpoch,
        bool waits
    )
    {
        if (producer.TransactionalId.Length == 0)
            return Task.FromResult(ErrorCode.InvalidRequest);
        return waits ? AfterEndAsync(producer.TransactionalId, AddAsync, error => error) : AddAsync();

        Task<ErrorCode> AddAsync() =>
            _shards.RunAsync(
                producer.TransactionalId,
                machine => machine.AddPartitions(producer, partitions, hasOwnEpoch ? Transaction.OwnEpochVersion : (short)0),
                error => error,
                _settings.CommitTimeout
            );
    }

    /// <summary>Adds a <c>__consumer_offsets</c> partition to a transaction or verifies it, and identifies that transaction.</summary>
    /// <param name="waits">As in <see cref="AddPartitionsAsync"/>.</param>
    public Task<OffsetsGrant> ClaimOffsetsAsync(TransactionalProducer producer, TopicPartition partition, bool adds, bool waits)
    {
        if (producer.TransactionalId.Length == 0)
            return Task.FromResult(new OffsetsGrant(ErrorCode.InvalidRequest));
        return waits ? AfterEndAsync(producer.TransactionalId, ClaimAsync, grant => grant.Error) : ClaimAsync();

        Task<OffsetsGrant> ClaimAsync() =>
            _shards.RunAsync(
                producer.TransactionalId,
                machine => machine.ClaimOffsets(producer, partition, adds),
                error => new OffsetsGrant(error),
                _settings.CommitTimeout
            );
    }

    /// <summary>Returns TRANSACTIONAL_ID_NOT_FOUND if a transaction is certainly complete or lost, so that no marker will follow.</summary>
    public Task<ErrorCode> CheckAsync(TransactionIdentity transaction) =>
        _shards.RunAsync(transaction.TransactionalId, machine => machine.Check(transaction), error => error, _settings.CommitTimeout);

    /// <summary>Flushes the open transactions of topics that have just become durable. A shard that is not ready is skipped.</summary>
    public Task FlushOpenAsync() =>
        _shards
            .Partitions.Select(shard =>
                _shards.RunAsync(shard, (machine, _) => machine.FlushOpen(), error => error, _settings.CommitTimeout)
            )
            .InOrderAsync();

    /// <summary>Validates a producer, and returns the partitions in its open transaction.</summary>
    public Task<(ErrorCode Error, ImmutableSortedSet<TopicPartition> Added)> VerifyPartitionsAsync(TransactionalProducer producer)
    {
        return producer.TransactionalId.Length == 0
            ? Task.FromResult(Rejected(ErrorCode.InvalidRequest))
            : _shards.RunAsync(
                producer.TransactionalId,
                machine => machine.VerifyPartitions(producer),
                Rejected,
                _settings.CommitTimeout,
                mayWrite: false
            );

        static (ErrorCode Error, ImmutableSortedSet<TopicPartition> Added) Rejected(ErrorCode error) => (error, []);
    }

    /// <summary>
    /// Commits or aborts a transaction. A successful response means that the outcome is durable, and that it is visible in every partition
    /// unless the markers took longer than <see cref="TransactionSettings.EndTimeout"/>.
    /// </summary>
    /// <param name="hasOwnEpoch">The response has the epoch of the next transaction (KIP-890).</param>
    /// <returns>The response, and whether all markers are known to be written.</returns>
    public async Task<(EndTxnResponse Response, bool IsVisible)> EndAsync(EndTxnRequest request, bool hasOwnEpoch)
    {
        if (request.TransactionalId.Length == 0)
            return (new EndTxnResponse { ErrorCode = ErrorCode.InvalidRequest }, false);
        var producer = new TransactionalProducer(request.TransactionalId, request.ProducerId, request.ProducerEpoch);
        var next = await AfterEndAsync(
            producer.TransactionalId,
            async () =>
            {
                if (request.Committed)
                    await Commits.WaitAsync();
                return await GrantAsync(producer.TransactionalId, (machine, freshId) =>
                    !request.Committed || Commits.TryPass()
                        ? machine.End(new EndTxnCommand(producer, request.Committed, hasOwnEpoch, freshId))
                        : ProducerGrant.Rejected(ErrorCode.ConcurrentTransactions)
                );
            },
            grant => grant.Error
        );
        var response = new EndTxnResponse
        {
            ErrorCode = next.Error,
            ProducerId = next.ProducerId,
            ProducerEpoch = next.ProducerEpoch,
        };
        return (response, next.Error == ErrorCode.None && _settings.Rules.WaitsForMarkers() && await WaitForMarkersAsync(producer));
    }

    /// <summary>Waits until all partitions have the outcome of the last transaction. Returns false after the timeout.</summary>
    private async Task<bool> WaitForMarkersAsync(TransactionalProducer producer)
    {
        var (id, startedAt) = (producer.TransactionalId, _time.GetTimestamp());
        if (await _shards.RunAsync(id, machine => machine.WaitForEnd(id), _ => false, _settings.EndTimeout))
            return true;
        // After a failover, the next coordinator writes the markers, and gets the rest of the time for that.
        var left = _settings.EndTimeout - _time.GetElapsedTime(startedAt);
        if (left > TimeSpan.Zero)
            await Task.Delay(left, _time);
        return false;
    }

    /// <summary>
    /// Records that partitions have received their marker or were deleted. Returns NOT_COORDINATOR if another coordinator has taken over;
    /// after any other error, the caller must retry.
    /// </summary>
    public async Task<ErrorCode> OnMarkersWrittenAsync(PendingMarkers pending, IReadOnlyCollection<TopicPartition> partitions)
    {
        if (_shards.At(pending.Shard)?.Log.LeaderEpoch.Value != pending.CoordinatorEpoch)
            return ErrorCode.NotCoordinator;
        var error = await _shards.RunAsync(
            pending.Shard,
            (machine, _) => machine.OnMarkersWritten(pending, partitions),
            error => error,
            _settings.CommitTimeout
        );
        // While this node has the shard, no other coordinator takes care of the transaction.
        return error == ErrorCode.NotCoordinator ? ErrorCode.CoordinatorNotAvailable : error;
    }

    /// <summary>Handles DescribeTransactions. Results are in request order.</summary>
    public async Task<DescribeTransactionsResponse> DescribeAsync(DescribeTransactionsRequest request)
    {
        var running = request
            .TransactionalIds.Distinct(StringComparer.Ordinal)
            .Select(id =>
                id.Length == 0
                    ? Task.FromResult(TransactionDescriptions.Rejected(id, ErrorCode.InvalidRequest))
                    : _shards.RunAsync(
                        id,
                        machine => machine.Describe(id),
                        error => TransactionDescriptions.Rejected(id, error),
                        _settings.CommitTimeout,
                        mayWrite: false
                    )
            );
        return new DescribeTransactionsResponse { TransactionStates = await running.InOrderAsync() };
    }

    /// <summary>
    /// Lists the commit markers that a <c>__transaction_state</c> partition has yet to write; null if this node cannot serve it now. The
    /// offset identifies the transaction.
    /// </summary>
    public Task<List<(long Offset, TopicPartition Partition)>?> ListUnmarkedAsync(int shard) =>
        _shards.RunAsync(shard, (machine, _) => machine.ListUnmarked(), _ => null, _settings.CommitTimeout, mayWrite: false);

    /// <summary>
    /// Lists the transactional ids of all shards of this node. If one shard is not ready, the whole response is an error.
    /// </summary>
    public async Task<ListTransactionsResponse> ListAsync(ListTransactionsRequest request)
    {
        TransactionFilter filter;
        try
        {
            filter = new TransactionFilter(request);
        }
        catch (FormatException)
        {
            return new ListTransactionsResponse { ErrorCode = ErrorCode.InvalidRegularExpression };
        }

        var (error, states, partitions) = await _shards.ListAsync(machine => machine.List(filter), _settings.CommitTimeout);
        if (error != ErrorCode.None)
            return new ListTransactionsResponse { ErrorCode = error };
        if (!await filter.TryApplyPatternAsync(states, _patternLock))
            return new ListTransactionsResponse { ErrorCode = ErrorCode.InvalidRegularExpression };
        states.Sort((left, right) => string.CompareOrdinal(left.TransactionalId, right.TransactionalId));
        return new ListTransactionsResponse
        {
            UnknownStateFilters = filter.UnknownStates,
            TransactionStates = states,
            ListedPartitions = request.WantsPartitions ? partitions : null,
        };
    }

    /// <summary>
    /// Counts the transactions of all shards for metrics. Returns null while a shard is loading, because a partial count would look
    /// healthy.
    /// </summary>
    public async Task<TransactionStats?> CountAsync()
    {
        var none = TransactionStats.Of([], 0);
        var running = _shards
            .Partitions.Select(index =>
                _shards.RunAsync(
                    index,
                    (machine, _) => machine.Count(),
                    error => error == ErrorCode.NotCoordinator ? none : null,
                    _settings.CommitTimeout,
                    mayWrite: false
                )
            )
            .ToList();
        var sum = none;
        foreach (var task in running)
            sum = await task is { } figures ? sum?.With(figures) : null;
        return sum;
    }

    /// <summary>Runs a command, and reruns it with an unused producer id if the command requests a new id.</summary>
    private async Task<ProducerGrant> GrantAsync(
        string transactionalId,
        Func<TransactionStateMachine, long?, Decision<ProducerGrant>> command
    )
    {
        var grant = await RunAsync(null);
        if (grant != ProducerGrant.NeedsProducerId)
            return grant;
        return await _context.NextProducerIdAsync() is { } freshId
            ? await RunAsync(freshId)
            : ProducerGrant.Rejected(ErrorCode.CoordinatorNotAvailable);

        Task<ProducerGrant> RunAsync(long? freshId) =>
            _shards.RunAsync(transactionalId, machine => command(machine, freshId), ProducerGrant.Rejected, _settings.CommitTimeout);
    }

    /// <summary>
    /// Retries an operation while the id's previous transaction is completing. Kafka returns CONCURRENT_TRANSACTIONS immediately, and
    /// clients then back off for longer than the markers usually take.
    /// </summary>
    private async Task<TReply> AfterEndAsync<TReply>(string transactionalId, Func<Task<TReply>> attempt, Func<TReply, ErrorCode> errorOf)
    {
        var startedAt = _time.GetTimestamp();
        while (true)
        {
            var reply = await attempt();
            var left = _settings.EndTimeout - _time.GetElapsedTime(startedAt);
            if (errorOf(reply) != ErrorCode.ConcurrentTransactions || left <= TimeSpan.Zero)
                return reply;
            if (!await _shards.RunAsync(transactionalId, machine => machine.WaitForEnd(transactionalId), _ => false, left))
                return reply;
        }
    }
}
