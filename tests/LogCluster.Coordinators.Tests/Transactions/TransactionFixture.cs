using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.StateMachines;
using static LogCluster.Coordinators.Tests.Replies;

namespace LogCluster.Coordinators.Tests.Transactions;

/// <summary>A transaction coordinator over an in-memory log. Partitions get their markers at once, or when the test says so.</summary>
internal sealed class TransactionFixture : CoordinatorFixture<TransactionCoordinator>, ITransactionContext, IMarkerSender
{
    public const string Id = "tx";
    public const int TimeoutMs = 60_000;

    private readonly TransactionSettings _settings;
    private long _nextProducerId = 1_000;

    public TransactionFixture(TransactionSettings? settings = null)
        : base(seed: 13)
    {
        settings ??= new TransactionSettings();
        _settings = settings.Rules == TransactionRules.Default ? settings with { Rules = new RespondsAtOnce() } : settings;
        Begin();
    }

    short ITransactionContext.TransactionVersion => Version;

    /// <summary>The level of transaction.version.</summary>
    public short Version { get; set; } = 2;

    public bool HasProducerIds { get; set; } = true;

    public bool MarksAtOnce { get; set; } = true;

    /// <summary>The transactions whose markers the coordinator has had sent. Like the real sender it takes each outcome once.</summary>
    public List<PendingMarkers> Sent { get; } = [];

    public ValueTask<long?> NextProducerIdAsync() => new(HasProducerIds ? _nextProducerId++ : null);

    public void Send(PendingMarkers pending, TransactionCoordinator coordinator)
    {
        if (Sent.Any(sent => (sent.CoordinatorEpoch, sent.DecisionEndOffset) == (pending.CoordinatorEpoch, pending.DecisionEndOffset)))
            return;
        Sent.Add(pending);
        if (MarksAtOnce)
            _ = Coordinator.OnMarkersWrittenAsync(pending, pending.Partitions);
    }

    protected override TransactionCoordinator Create() => new(_settings, this, this, Node.Time);

    /// <summary>Another node takes over a log that ends with this record.</summary>
    public void Load(Transaction transaction)
    {
        Append(TransactionRecords.Of(transaction, hasTags: Version > 0));
        FailOver();
    }

    public void Append(StateRecord record)
    {
        using var batch = new RecordBatchBuilder { BaseOffset = Log.LogEndOffset };
        batch.Append(NowMs, record.Key, record.Value);
        Log.TryAppend(batch.Build());
    }

    /// <summary>The transaction in the last record of the log.</summary>
    public Transaction Last()
    {
        using var region = Log.Read(Log.LogEndOffset - 1, bytesMax: 1)!;
        var bytes = new byte[region.Length];
        region.CopyTo(0, bytes);
        Transaction? last = null;
        foreach (var batch in new RecordBatchEnumerator(bytes))
        {
            using var records = new RecordReader(batch);
            while (records.MoveNext())
                last = TransactionRecords
                    .Read(new AppliedRecord(records.Current.Offset, 0, records.Current.Key.ToArray(), records.Current.Value.ToArray()))
                    .Transaction;
        }

        return last!;
    }

    public Task<InitProducerIdResponse> BeginInit(TransactionalProducer? known = null, string id = Id, int timeoutMs = TimeoutMs) =>
        Begin(coordinator =>
            coordinator.InitProducerAsync(
                new InitProducerIdRequest
                {
                    TransactionalId = id,
                    TransactionTimeoutMs = timeoutMs,
                    ProducerId = known?.ProducerId ?? -1,
                    ProducerEpoch = known?.ProducerEpoch ?? -1,
                }
            )
        );

    /// <summary>A producer that the coordinator accepts.</summary>
    public TransactionalProducer Init(TransactionalProducer? known = null, string id = Id, int timeoutMs = TimeoutMs)
    {
        var response = Result(BeginInit(known, id, timeoutMs));
        Assert.Equal(ErrorCode.None, response.ErrorCode);
        return new TransactionalProducer(id, response.ProducerId, response.ProducerEpoch);
    }

    public ErrorCode InitError(TransactionalProducer? known = null, string id = Id, int timeoutMs = TimeoutMs)
    {
        var response = Result(BeginInit(known, id, timeoutMs));
        Assert.Equal((-1L, -1), (response.ProducerId, response.ProducerEpoch));
        return response.ErrorCode;
    }

    public Task<ErrorCode> BeginAdd(TransactionalProducer producer, bool hasOwnEpoch = true, bool waits = true, params int[] partitions) =>
        Begin(coordinator => coordinator.AddPartitionsAsync(producer, [.. partitions.Select(Partition)], hasOwnEpoch, waits));

    public ErrorCode Add(TransactionalProducer producer, params int[] partitions) => Result(BeginAdd(producer, partitions: partitions));

    public static TopicPartition Partition(int index) => new("t", index);

    public EndTxnResponse End(TransactionalProducer producer, bool isCommit = true, bool hasOwnEpoch = true) =>
        Result(BeginEnd(producer, isCommit, hasOwnEpoch));

    public Task<EndTxnResponse> BeginEnd(TransactionalProducer producer, bool isCommit = true, bool hasOwnEpoch = true) =>
        Begin(async coordinator =>
        {
            var request = new EndTxnRequest
            {
                TransactionalId = producer.TransactionalId,
                ProducerId = producer.ProducerId,
                ProducerEpoch = producer.ProducerEpoch,
                Committed = isCommit,
            };
            return (await coordinator.EndAsync(request, hasOwnEpoch)).Response;
        });

    /// <summary>Reports markers as the sender does.</summary>
    public ErrorCode Mark(PendingMarkers pending, params int[] partitions) =>
        Call(coordinator => coordinator.OnMarkersWrittenAsync(pending, [.. partitions.Select(Partition)]));

    public DescribeTransactionsResponse.DescribedTransaction Describe(string id = Id) =>
        Assert.Single(
            Call(coordinator => coordinator.DescribeAsync(new DescribeTransactionsRequest { TransactionalIds = [id] })).TransactionStates
        );

    /// <summary>The state and the epoch of a transactional id.</summary>
    public string State(string id = Id) =>
        Describe(id) is { ErrorCode: ErrorCode.None } described ? $"{described.TransactionState} {described.ProducerEpoch}" : "none";

    /// <summary>These tests withhold markers to reach each state, so EndTxn must not wait for them.</summary>
    private sealed class RespondsAtOnce : TransactionRules
    {
        public override bool WaitsForMarkers() => false;
    }
}
