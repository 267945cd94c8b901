using Confluent.Kafka;
using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Clients;

/// <summary>A member of a group, with librdkafka. It commits after every tenth record, and leaves when it is disposed.</summary>
internal sealed class GroupMember : IAsyncDisposable
{
    private const int RecordsPerCommit = 10;
    private static readonly TimeSpan Poll = TimeSpan.FromMilliseconds(200);

    /// <summary>With these errors a coordinator refuses a commit, so it has no effect.</summary>
    private static readonly ErrorCode[] Refusals =
    [
        ErrorCode.IllegalGeneration,
        ErrorCode.UnknownMemberId,
        ErrorCode.RebalanceInProgress,
        ErrorCode.FencedInstanceId,
    ];

    private readonly string _group;
    private readonly string _name;
    private readonly HistoryWriter _history;
    private readonly Dictionary<TopicPartition, long> _assignedMs = [];
    private readonly Dictionary<TopicPartition, TopicPartitionOffset> _uncommitted = [];
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _run;

    public GroupMember(
        string bootstrap,
        HistoryWriter history,
        string group,
        string name,
        string topic,
        GroupProtocol protocol = GroupProtocol.Classic
    )
    {
        (_group, _name, _history) = (group, name, history);
        var config = new ConsumerConfig(StockClient.Reaching(bootstrap))
        {
            GroupId = group,
            ClientId = name,
            AutoOffsetReset = AutoOffsetReset.Earliest,
            EnableAutoCommit = false,
            GroupProtocol = protocol,
            ReconnectBackoffMs = 20,
            ReconnectBackoffMaxMs = 500,
            CheckCrcs = true,
        };
        if (protocol == GroupProtocol.Classic)
            (config.SessionTimeoutMs, config.HeartbeatIntervalMs) = (10_000, 1_000);
        _run = Task.Factory.StartNew(() => Run(config, topic), TaskCreationOptions.LongRunning);
    }

    private void Run(ConsumerConfig config, string topic)
    {
        var consumer = new ConsumerBuilder<Ignore, string>(config)
            .SetLogHandler((_, _) => { })
            .SetErrorHandler((_, _) => { })
            .SetPartitionsAssignedHandler(
                (_, assigned) =>
                {
                    _uncommitted.Clear();
                    foreach (var partition in assigned)
                        _assignedMs[partition] = HistoryWriter.NowMs;
                }
            )
            .SetPartitionsRevokedHandler((_, _) => _uncommitted.Clear())
            .Build();
        consumer.Subscribe(topic);
        for (var unread = RecordsPerCommit; !_stop.IsCancellationRequested; )
        {
            try
            {
                if (consumer.Consume(Poll) is not { } read)
                    continue;
                Note(read);
                if (--unread == 0)
                {
                    unread = RecordsPerCommit;
                    Commit(consumer);
                }
            }
            catch (ConsumeException e)
                when (e.Error.Code
                        is ErrorCode.NotCoordinatorForGroup
                            or ErrorCode.GroupCoordinatorNotAvailable
                            or ErrorCode.GroupLoadInProgress
                )
            {
                // librdkafka does not ask for the committed offsets again, and reads nothing until its next assignment
                // (confluentinc/librdkafka#5586).
                consumer.Unsubscribe();
                consumer.Subscribe(topic);
            }
            catch (KafkaException e) when (!e.Error.IsFatal)
            {
                // During a rebalance, or while the coordinator is down.
            }
        }

        HungClient.Dispose(() =>
        {
            consumer.Close();
            consumer.Dispose();
        });
    }

    private void Note(ConsumeResult<Ignore, string> read)
    {
        long? assignedMs = _assignedMs.Remove(read.TopicPartition, out var time) ? time : null;
        _uncommitted[read.TopicPartition] = new TopicPartitionOffset(read.TopicPartition, read.Offset + 1);
        _history.Add(
            new RecordRead(
                _name,
                RecordProducer.NameOf(read.TopicPartition),
                read.Offset,
                read.Message.Value,
                HistoryWriter.NowMs,
                _group,
                assignedMs
            )
        );
    }

    private void Commit(IConsumer<Ignore, string> consumer)
    {
        TopicPartitionOffset[] offsets = [.. _uncommitted.Values];
        _uncommitted.Clear();
        var (startMs, outcome) = (HistoryWriter.NowMs, Outcome.Ok);
        try
        {
            consumer.Commit(offsets);
        }
        catch (KafkaException e)
        {
            outcome = Refusals.Contains(e.Error.Code) ? Outcome.Failed : Outcome.Unknown;
        }

        foreach (var offset in offsets)
            _history.Add(
                new OffsetCommit(_group, RecordProducer.NameOf(offset.TopicPartition), offset.Offset, startMs, HistoryWriter.NowMs, outcome)
            );
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _run;
        _stop.Dispose();
    }
}
