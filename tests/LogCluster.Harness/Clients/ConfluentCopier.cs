using Confluent.Kafka;

namespace LogCluster.Harness.Clients;

/// <summary>
/// Copies the records of one topic to another, with librdkafka. Each transaction has some copies and the offsets of their originals, so the
/// copy has every record once, whatever happens. Some transactions are aborted on purpose. After an error it continues from the committed
/// offsets, as an application does. Derived classes see each step.
/// </summary>
public class ConfluentCopier(string bootstrap, string name, string from, string to) : IAsyncDisposable
{
    private const int RecordsPerTransactionMax = 50;
    private const int TransactionsPerAbort = 8;

    private static readonly TimeSpan Poll = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan TransactionTimeout = TimeSpan.FromSeconds(10);

    private readonly CancellationTokenSource _stop = new();
    private Task _run = Task.CompletedTask;
    private int _transactions;

    public ConfluentCopier Start()
    {
        _run = Task.Factory.StartNew(Run, TaskCreationOptions.LongRunning);
        return this;
    }

    private void Run()
    {
        while (!_stop.IsCancellationRequested)
        {
            try
            {
                Copy();
            }
            catch (KafkaException)
            {
                // The producer cannot continue. The next one fences it, and aborts what it left open.
            }
        }
    }

    private void Copy()
    {
        using var consumer = Consumer();
        var producer = new ProducerBuilder<Null, string>(
            new ProducerConfig(StockClient.Reaching(bootstrap))
            {
                TransactionalId = name,
                TransactionTimeoutMs = (int)TransactionTimeout.TotalMilliseconds,
                // By default librdkafka 2.16 begins again with its first addresses when all brokers are away. It can then wait permanently
                // for a connection that it has given up.
                MetadataRecoveryStrategy = MetadataRecoveryStrategy.None,
                // It looks for another coordinator of the group only when one of its connections opens or closes
                // (confluentinc/librdkafka#5511).
                ConnectionsMaxIdleMs = 3_000,
                // A producer that hangs is left behind. It must not create its topic in a later cluster with the same addresses.
                AllowAutoCreateTopics = false,
                SocketTimeoutMs = 10_000,
                LingerMs = 1,
                ReconnectBackoffMs = 20,
                ReconnectBackoffMaxMs = 200,
            }
        ).SetLogHandler((_, _) => { }).SetErrorHandler((_, _) => { }).Build();
        OnProducer();
        var hangs = false;
        try
        {
            producer.InitTransactions(CallTimeout);
            consumer.Subscribe(from);
            while (!_stop.IsCancellationRequested)
            {
                if (Take(consumer) is { Count: > 0 } originals)
                    Copy(consumer, producer, originals);
            }
        }
        catch (TimeoutException)
        {
            hangs = true;
            OnHang();
        }
        finally
        {
            consumer.Close();
            // That would hang, too.
            if (!hangs)
                producer.Dispose();
        }
    }

    private IConsumer<Ignore, string> Consumer() => new ConsumerBuilder<Ignore, string>(
            new ConsumerConfig(StockClient.Reaching(bootstrap))
            {
                GroupId = name,
                AutoOffsetReset = AutoOffsetReset.Earliest,
                EnableAutoCommit = false,
                SessionTimeoutMs = 10_000,
                HeartbeatIntervalMs = 1_000,
                // This consumer is replaced during faults. If librdkafka 2.16 drops a fenced broker while that broker has the Metadata
                // request that precedes the join, the consumer joins only after the next periodic refresh.
                TopicMetadataRefreshIntervalMs = 10_000,
                ReconnectBackoffMs = 20,
                ReconnectBackoffMaxMs = 500,
            }
        ).SetLogHandler((_, _) => { }).SetErrorHandler((_, _) => { }).Build();

    private List<ConsumeResult<Ignore, string>> Take(IConsumer<Ignore, string> consumer)
    {
        var taken = new List<ConsumeResult<Ignore, string>>();
        while (taken.Count < RecordsPerTransactionMax && !_stop.IsCancellationRequested && consumer.Consume(Poll) is { } read)
        {
            OnRead(read);
            taken.Add(read);
        }

        return taken;
    }

    private void Copy(IConsumer<Ignore, string> consumer, IProducer<Null, string> producer, List<ConsumeResult<Ignore, string>> originals)
    {
        bool? isCommitted = null;
        OnTransaction(++_transactions);
        try
        {
            producer.BeginTransaction();
            foreach (var original in originals)
                Produce(producer, original);
            var offsets = originals
                .GroupBy(original => original.TopicPartition)
                .Select(read => new TopicPartitionOffset(read.Key, read.Max(original => original.Offset.Value) + 1));
            SendOffsets(producer, offsets, consumer.ConsumerGroupMetadata);
            if (_transactions % TransactionsPerAbort == 0)
            {
                Abort(consumer, producer);
                isCommitted = false;
                return;
            }

            producer.CommitTransaction(CallTimeout);
            isCommitted = true;
        }
        catch (KafkaTxnRequiresAbortException)
        {
            Abort(consumer, producer);
            isCommitted = false;
        }
        finally
        {
            OnEnded(isCommitted);
        }
    }

    /// <summary>
    /// The client can hang in this call permanently, although every request has a limit of its own (confluentinc/librdkafka#5511). An
    /// application then has to replace it.
    /// </summary>
    private static void SendOffsets(
        IProducer<Null, string> producer,
        IEnumerable<TopicPartitionOffset> offsets,
        IConsumerGroupMetadata group
    )
    {
        var call = Task.Run(() => producer.SendOffsetsToTransaction(offsets, group, TransactionTimeout));
        if (Task.WaitAny([call], 1.5 * TransactionTimeout) < 0)
            throw new TimeoutException();
        call.GetAwaiter().GetResult();
    }

    private void Produce(IProducer<Null, string> producer, ConsumeResult<Ignore, string> original)
    {
        var (copy, onReport) = CopyOf(original);
        producer.Produce(new TopicPartition(to, original.Partition), new() { Value = copy }, onReport);
    }

    /// <summary>Then reads the originals again, from the committed offsets.</summary>
    private static void Abort(IConsumer<Ignore, string> consumer, IProducer<Null, string> producer)
    {
        producer.AbortTransaction(CallTimeout);
        foreach (var committed in consumer.Committed(consumer.Assignment, CallTimeout))
            consumer.Seek(
                new TopicPartitionOffset(committed.TopicPartition, committed.Offset == Offset.Unset ? Offset.Beginning : committed.Offset)
            );
    }

    /// <summary>The value of the copy, and what to do when its outcome is known.</summary>
    protected virtual (string Value, Action<DeliveryReport<Null, string>>? OnReport) CopyOf(ConsumeResult<Ignore, string> original) =>
        (original.Message.Value, null);

    /// <summary>A producer replaces the last one.</summary>
    protected virtual void OnProducer() { }

    /// <summary>The producer hangs, and the next one will replace it.</summary>
    protected virtual void OnHang() { }

    protected virtual void OnRead(ConsumeResult<Ignore, string> original) { }

    protected virtual void OnTransaction(int number) { }

    /// <param name="isCommitted">Null when the outcome is unknown.</param>
    protected virtual void OnEnded(bool? isCommitted) { }

    public async ValueTask DisposeAsync()
    {
        GC.SuppressFinalize(this);
        await _stop.CancelAsync();
        await _run;
        _stop.Dispose();
    }
}
