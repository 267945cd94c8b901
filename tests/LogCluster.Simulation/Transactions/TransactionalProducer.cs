using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clients;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Transactions;

/// <summary>
/// A producer with a transactional id that behaves as Kafka clients do: it sends a request again until it has a definite response, aborts
/// after errors, and ends when another producer has its id. With the first protocol (KIP-98) it adds partitions itself; with the second one
/// (KIP-890) brokers do, and each transaction has an epoch of its own.
/// </summary>
/// <param name="id">The transactional id, and the group whose offsets it commits.</param>
/// <param name="isLast">True after the repair: the producer commits one transaction, and nothing may fail.</param>
internal sealed class TransactionalProducer(ClusterWorkload workload, TransactionLedger ledger, string name, string id, bool isLast)
    : CommittedClient(workload, ledger, name)
{
    private const int InFlightMax = 3;
    private const int BackoffMsMax = 250;
    private const int PauseMsMax = 300;

    /// <summary>Transactions are open most of the time, so that faults hit them, and background work meets them.</summary>
    private const int ProcessingMsMax = 400;
    private const int BrokerTimeoutMs = 3_000;

    /// <summary>Some producers die right after one of their first requests.</summary>
    private const int RequestsBeforeDeathMax = 80;

    /// <summary>How long a producer repeats a request before it aborts.</summary>
    private static readonly TimeSpan TimeoutMax = TimeSpan.FromSeconds(9);

    /// <summary>The coordinator waits a second for the markers, so an earlier response means that they are written.</summary>
    private static readonly TimeSpan MarkerWaitMin = TimeSpan.FromMilliseconds(990);

    private static readonly int[] TimeoutsMs = [1_000, 5_000, 20_000];

    private readonly SortedSet<int> _added = [];
    private readonly SortedDictionary<int, int> _nextSequence = [];
    private BatchSource? _source;
    private int _requestsLeft = int.MaxValue;
    private bool _hasOwnEpoch;
    private int _firstSequence;
    private (long Id, short Epoch) _self = (-1, -1);
    private EndTxnRequest? _lastEnd;
    private TxnOffsetCommitRequest? _lastCommit;

    /// <summary>The version of EndTxn and of TxnOffsetCommit selects the protocol.</summary>
    private short ProtocolVersion => (short)(_hasOwnEpoch ? 5 : 4);

    protected override async Task RunAsync()
    {
        _source = new BatchSource(History, Random);
        _hasOwnEpoch = Random.Next(3) != 0;
        if (!isLast && Random.Next(2) == 0)
            _requestsLeft = Random.Next(1, RequestsBeforeDeathMax);
        try
        {
            var isAlive = await InitAsync();
            for (var isFirst = true; isAlive && (isFirst || !Workload.IsEnding); isFirst = false)
            {
                isAlive = await RunTransactionAsync();
                await Delay(Random.Next(PauseMsMax));
            }
        }
        catch (ProducerDiedException)
        {
            Trace("died");
        }
    }

    private void Trace(string what) => Workload.World.Trace($"{Name}: {what}");

    /// <summary>False when the producer has ended.</summary>
    private async Task<bool> RunTransactionAsync()
    {
        var transaction = Ledger.Begin(id, Workload.World.Now);
        _added.Clear();
        _lastCommit = null;
        var written = await WriteAsync(transaction);
        if (written == Step.End)
            return false;
        await ProcessAsync();
        var commits = written == Step.Done && (isLast || Random.Next(5) != 0);
        var late = !commits && Random.Next(3) == 0 ? Make(transaction, Partitions[Random.Next(Partitions.Count)]) : null;
        if (!await EndAsync(transaction, commits))
            return false;
        if (late is not null)
            await SendLateAsync(late);
        // The first protocol cannot tell what is still on its way from the next transaction, unless that has another epoch.
        return _hasOwnEpoch || (written == Step.Done && late is null) || await InitAsync();
    }

    private async Task<Step> WriteAsync(SentTransaction transaction)
    {
        if (_hasOwnEpoch && !isLast && _lastEnd is { } ended && Random.Next(6) == 0)
            await RepeatEndAsync(ended);
        for (var round = Random.Next(1, 4); round > 0; round--)
        {
            await ProcessAsync();
            await ReadSomeAsync(transaction);
            var first = Random.Next(Partitions.Count);
            var partitions = Partitions.Where(partition => isLast || partition.Index == first || Random.Next(2) == 0).ToList();
            if (!_hasOwnEpoch && await AddAsync(partitions) is var added and not Step.Done)
                return added;
            var written = await Task.WhenAll(partitions.Select(partition => ProduceAsync(transaction, partition)));
            if (written.Max() is var worst and not Step.Done)
                return worst;
        }

        return isLast || Random.Next(2) == 0 ? await CommitOffsetsAsync(transaction) : Step.Done;
    }

    private Task ProcessAsync() => isLast ? Task.CompletedTask : Delay(Random.Next(ProcessingMsMax));

    private async Task ReadSomeAsync(SentTransaction transaction)
    {
        var partition = Partitions[Random.Next(Partitions.Count)];
        if (
            Random.Next(3) != 0
            || await FindAsync(partition) is not { } placement
            || await ReadAsync(placement.Leader, partition, 0) is not { } read
        )
            return;
        foreach (var (_, found) in read.Elements)
            transaction.Read.Add(found);
    }

    /// <summary>Sends some batches at once, and those that were refused again.</summary>
    private async Task<Step> ProduceAsync(SentTransaction transaction, PartitionHistory partition)
    {
        var pending = Enumerable.Range(0, Random.Next(1, InFlightMax + 1)).Select(_ => Make(transaction, partition)).ToList();
        return await RepeatAsync(async () =>
        {
            if (await FindAsync(partition) is not { } placement)
                return null;
            await Task.WhenAll(pending.Select(batch => SendAsync(placement.Leader, batch)));
            while (pending is [{ Answer: ErrorCode.None }, ..])
                pending.RemoveAt(0);
            if (pending.Count == 0)
                return ErrorCode.None;
            ForgetLeader(partition);
            return pending[0].Answer;
        });
    }

    private LaneBatch Make(SentTransaction transaction, PartitionHistory partition)
    {
        var sequence = _nextSequence.GetValueOrDefault(partition.Index, _firstSequence);
        var batch = _source!.Make(partition, NowMs, _self.Id, sequence, _self.Epoch, isTransactional: true);
        _nextSequence[partition.Index] = Records.ProducerSequence.Add(sequence, batch.RecordIds.Length);
        Ledger.OnSent(transaction, batch.RecordIds);
        return new LaneBatch(batch);
    }

    private async Task SendAsync(int leader, LaneBatch batch)
    {
        var partition = batch.Sent.Partition;
        var request = new ProduceRequest
        {
            TransactionalId = id,
            Acks = -1,
            TimeoutMs = BrokerTimeoutMs,
            TopicData =
            [
                new()
                {
                    Name = partition.Topic.Name,
                    TopicId = partition.Topic.Id,
                    PartitionData = [new() { Index = partition.Index, Records = batch.Sent.Bytes }],
                },
            ],
        };
        batch.Answer = null;
        try
        {
            var sent = CallAsync(leader, request, (short)(_hasOwnEpoch ? 13 : 11), RequestTimeout);
            OnRequestSent();
            using var response = await sent;
            batch.Answer = response.Body.Responses[0].PartitionResponses[0].ErrorCode;
            Trace($"{partition} elements {batch.Sent.RecordIds[0]}+{batch.Sent.RecordIds.Length} to {leader} -> {batch.Answer}");
        }
        catch (IOException)
        {
            // The result is unknown.
        }
    }

    /// <summary>
    /// Requests of an aborted transaction that were on their way for a long time. Whatever the responses are, consumers must not see the
    /// records and offsets, and they must not begin a transaction without an end (KIP-890).
    /// </summary>
    private async Task SendLateAsync(LaneBatch late)
    {
        if (await FindAsync(late.Sent.Partition) is { } placement)
            await SendAsync(placement.Leader, late);
        if (_lastCommit is { } commit)
            await AskAsync(GroupType, id, commit, ProtocolVersion);
    }

    private Task<Step> AddAsync(IReadOnlyList<PartitionHistory> partitions)
    {
        var missing = partitions.Select(partition => partition.Index).Where(_added.Add).ToList();
        if (missing.Count == 0)
            return Task.FromResult(Step.Done);
        var request = new AddPartitionsToTxnRequest
        {
            V3AndBelowTransactionalId = id,
            V3AndBelowProducerId = _self.Id,
            V3AndBelowProducerEpoch = _self.Epoch,
            V3AndBelowTopics = [new() { Name = partitions[0].Topic.Name, Partitions = missing }],
        };
        return RepeatAsync(async () =>
            (await AskAsync(TransactionType, id, request, 3))?.ResultsByTopicV3AndBelow[0].ResultsByPartition[0].PartitionErrorCode
        );
    }

    private async Task<Step> CommitOffsetsAsync(SentTransaction transaction)
    {
        var add = new AddOffsetsToTxnRequest
        {
            TransactionalId = id,
            ProducerId = _self.Id,
            ProducerEpoch = _self.Epoch,
            GroupId = id,
        };
        if (
            !_hasOwnEpoch
            && await RepeatAsync(async () => (await AskAsync(TransactionType, id, add, 4))?.ErrorCode) is var added and not Step.Done
        )
            return added;
        var write = Ledger.Offsets.Begin(id, Workload.World.Now, transaction);
        // Some producers say whose records they have processed (KIP-447). That member may have been replaced since.
        var member = isLast || Random.Next(2) == 0 ? null : Ledger.Offsets.FindMember(id, Random);
        _lastCommit = new TxnOffsetCommitRequest
        {
            TransactionalId = id,
            GroupId = id,
            ProducerId = _self.Id,
            ProducerEpoch = _self.Epoch,
            MemberId = member?.MemberId ?? "",
            GenerationIdOrMemberEpoch = member?.Generation ?? -1,
            Topics =
            [
                new()
                {
                    Name = TransactionPlan.Topic,
                    Partitions =
                    [
                        new()
                        {
                            PartitionIndex = 0,
                            CommittedOffset = write.Offset,
                            CommittedMetadata = "",
                        },
                    ],
                },
            ],
        };
        var attempts = 0;
        var committed = await RepeatAsync(async () =>
        {
            attempts++;
            var isReplaced = member is not null && Ledger.Offsets.IsReplaced(member);
            var error = (await AskAsync(GroupType, id, _lastCommit, ProtocolVersion))?.Topics[0].Partitions[0].ErrorCode;
            return isReplaced && error == ErrorCode.None
                ? throw History.Fail($"group {id} accepted offsets from {member}, although a later generation had begun")
                : error;
        });
        // An earlier attempt may take effect later.
        if (committed == Step.Done && attempts == 1)
            write.EndedAt = Workload.World.Now;
        return committed;
    }

    /// <summary>Commits or aborts. False when the producer has ended.</summary>
    private async Task<bool> EndAsync(SentTransaction transaction, bool commits)
    {
        for (var isUncertain = false; ; await Delay(Random.Next(BackoffMsMax)))
        {
            // A producer that does not know whether it has committed may try to abort. The coordinator must not let it.
            commits = commits && !(isUncertain && !isLast && Random.Next(3) == 0);
            if (commits)
                transaction.Outcome = TransactionOutcome.Unknown;
            _lastEnd = new EndTxnRequest
            {
                TransactionalId = id,
                ProducerId = _self.Id,
                ProducerEpoch = _self.Epoch,
                Committed = commits,
            };
            var sentAt = Workload.World.Now;
            var ended = await AskAsync(TransactionType, id, _lastEnd, ProtocolVersion);
            Trace($"{(commits ? "commit" : "abort")} {transaction} -> {ended?.ErrorCode}");
            switch (ended?.ErrorCode)
            {
                case ErrorCode.None:
                    (transaction.Outcome, transaction.EndedAt) = (
                        commits ? TransactionOutcome.Committed : TransactionOutcome.Aborted,
                        Workload.World.Now
                    );
                    History.AcknowledgedRecords += commits ? transaction.ElementCount : 0;
                    if (Workload.World.Now - sentAt < MarkerWaitMin && Cluster.Ids.Count == 1)
                        await CheckVisibleAsync(transaction);
                    if (_hasOwnEpoch)
                        Become(ended.ProducerId, ended.ProducerEpoch);
                    return true;
                case ErrorCode.ProducerFenced or ErrorCode.InvalidProducerIdMapping:
                    if (!isUncertain)
                        transaction.Outcome = TransactionOutcome.Aborted;
                    return false;
                case ErrorCode.InvalidTxnState when !commits || _hasOwnEpoch:
                    // It has added nothing, or has committed before.
                    if (commits && !isUncertain)
                        transaction.Outcome = TransactionOutcome.Aborted;
                    return await InitAsync();
                case ErrorCode.CoordinatorLoadInProgress or ErrorCode.ConcurrentTransactions:
                    break;
                case null or ErrorCode.NotCoordinator or ErrorCode.CoordinatorNotAvailable:
                    isUncertain |= commits;
                    ForgetCoordinators();
                    break;
                default:
                    throw History.Fail($"{Name}: the end of {transaction} failed with {ended.ErrorCode}");
            }
        }
    }

    /// <summary>
    /// Fails if a partition still has the transaction open after a quick response to EndTxn. It requires a single node, because a deposed
    /// leader may lack the marker.
    /// </summary>
    private async Task CheckVisibleAsync(SentTransaction transaction)
    {
        var request = new DescribeProducersRequest
        {
            Topics = [new() { Name = TransactionPlan.Topic, PartitionIndexes = [.. Partitions.Select(partition => partition.Index)] }],
        };
        try
        {
            using var response = await CallAsync(AnyNode(), request, version: 0, RequestTimeout);
            var open = response
                .Body.Topics.SelectMany(topic => topic.Partitions, (_, partition) => partition.ActiveProducers)
                .SelectMany(producers => producers)
                .Where(producer => (producer.ProducerId, producer.ProducerEpoch) == _self && producer.CurrentTxnStartOffset >= 0);
            if (open.Any())
                throw History.Fail($"{Name}: the end of {transaction} was acknowledged, but a partition has no marker");
        }
        catch (IOException)
        {
            // The node is unreachable.
        }
    }

    /// <summary>The end of the last transaction comes once more, or with the other outcome, which the coordinator must refuse.</summary>
    private async Task RepeatEndAsync(EndTxnRequest last)
    {
        var isSame = Random.Next(2) == 0;
        var repeated = new EndTxnRequest
        {
            TransactionalId = id,
            ProducerId = last.ProducerId,
            ProducerEpoch = last.ProducerEpoch,
            Committed = last.Committed == isSame,
        };
        if (await AskAsync(TransactionType, id, repeated, ProtocolVersion) is { ErrorCode: ErrorCode.None } && !isSame)
            throw History.Fail(
                $"{Name}: its last transaction was {(last.Committed ? "committed" : "aborted")}, "
                    + "but then the coordinator accepted the other outcome"
            );
    }

    /// <summary>
    /// Gets a producer id and an epoch; after an error, the next ones. False when another producer has the transactional id.
    /// </summary>
    private async Task<bool> InitAsync()
    {
        var request = new InitProducerIdRequest
        {
            TransactionalId = id,
            TransactionTimeoutMs = TimeoutsMs[Random.Next(TimeoutsMs.Length)],
            ProducerId = _self.Id,
            ProducerEpoch = _self.Epoch,
        };
        var granted = await RepeatAsync(async () =>
        {
            var answer = await AskAsync(TransactionType, id, request, 5);
            if (answer?.ErrorCode == ErrorCode.None)
                Become(answer.ProducerId, answer.ProducerEpoch);
            return answer?.ErrorCode;
        });
        if (granted != Step.Done)
            return false;
        await FetchOffsetAsync(id);
        return true;
    }

    private void Become(long producerId, short epoch)
    {
        Trace($"is producer {producerId} in epoch {epoch}");
        _self = (producerId, epoch);
        var isNewId = Ledger.OnProducer(Name, producerId, epoch);
        // Brokers accept any first sequence of an id that they do not know, so the numbers soon start again at 0.
        _firstSequence = isNewId && !_hasOwnEpoch && !isLast && Random.Next(2) == 0 ? int.MaxValue - Random.Next(20) : 0;
        _nextSequence.Clear();
    }

    private async Task<Step> RepeatAsync(Func<Task<ErrorCode?>> ask)
    {
        for (var began = Workload.World.Now; ; await Delay(Random.Next(BackoffMsMax)))
        {
            var error = await ask();
            var step = StepAfter(error);
            if (isLast && step is Step.Abort or Step.End)
                throw History.Fail($"{Name}: a request failed with {error}, although the cluster is healthy");
            if (step != Step.Repeat)
                return step;
            if (!isLast && Workload.World.Now - began > TimeoutMax)
                return Step.Abort;
            if (error == ErrorCode.NotCoordinator)
                ForgetCoordinators();
        }
    }

    private Step StepAfter(ErrorCode? error) =>
        error switch
        {
            ErrorCode.None => Step.Done,
            null
            or ErrorCode.NotLeaderOrFollower
            or ErrorCode.UnknownTopicOrPartition
            or ErrorCode.UnknownTopicId
            or ErrorCode.KafkaStorageError
            or ErrorCode.RequestTimedOut
            or ErrorCode.NotEnoughReplicas
            or ErrorCode.NotEnoughReplicasAfterAppend
            or ErrorCode.NotCoordinator
            or ErrorCode.CoordinatorNotAvailable
            or ErrorCode.CoordinatorLoadInProgress
            or ErrorCode.ConcurrentTransactions => Step.Repeat,
            ErrorCode.InvalidProducerEpoch
            or ErrorCode.InvalidTxnState
            or ErrorCode.TransactionAbortable
            or ErrorCode.OutOfOrderSequenceNumber => Step.Abort,
            ErrorCode.IllegalGeneration or ErrorCode.UnknownMemberId => Step.Abort,
            // The clock of the broker is hours behind.
            ErrorCode.InvalidTimestamp => Step.Abort,
            ErrorCode.ProducerFenced or ErrorCode.InvalidProducerIdMapping => Step.End,
            _ => throw History.Fail($"{Name}: a request failed with {error}"),
        };

    protected override void OnRequestSent()
    {
        if (--_requestsLeft <= 0)
            throw new ProducerDiedException();
    }

    private sealed class ProducerDiedException : Exception;

    /// <summary>What a producer does after a response, the mildest first.</summary>
    private enum Step
    {
        Done,
        Repeat,
        Abort,
        End,
    }
}

/// <summary>
/// An application that always has a producer with its transactional id. When one dies, the next one takes over; sometimes it does so while
/// the last one still runs. After the repair one more transaction must succeed.
/// </summary>
internal sealed class TransactionalApplication(ClusterWorkload workload, TransactionLedger ledger, string id)
    : ClientMachine(workload.Common, id)
{
    private const int OverlapMsMax = 12_000;
    private const int PauseMsMax = 1_000;

    protected override async Task RunAsync()
    {
        var producers = new List<Task>();
        while (!Workload.IsEnding)
        {
            var producer = Begin(isLast: false);
            await (Random.Next(3) == 0 ? Task.WhenAny(producer, Delay(Random.Next(OverlapMsMax))) : producer);
            await Delay(Random.Next(PauseMsMax));
        }

        await Task.WhenAll(producers);
        // Otherwise the last transaction may have to time out.
        if (Random.Next(4) != 0)
            await Begin(isLast: true);

        Task Begin(bool isLast)
        {
            var run = new TransactionalProducer(workload, ledger, $"{Name}-{producers.Count}", Name, isLast).Start();
            producers.Add(run);
            return run;
        }
    }
}
