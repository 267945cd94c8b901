using System.Collections.Concurrent;
using System.Globalization;
using Confluent.Kafka;

namespace LogCluster.Interop.Mixed;

/// <summary>
/// An application with stock clients that runs while nodes stop and start: an idempotent producer with acks=all, and a consumer in a group
/// that commits. Any error that reaches it fails the test.
/// </summary>
internal sealed class RunningApplication : IAsyncDisposable
{
    private static readonly TimeSpan Pace = TimeSpan.FromMilliseconds(10);
    private const int RecordsPerBeat = 5;
    private const int ProgressRecords = 500;

    private readonly CancellationTokenSource _stopProducing = new();
    private readonly CancellationTokenSource _stopConsuming = new();
    private readonly Lock _lock = new();
    private readonly List<string> _errors = [];

    /// <summary>The group membership events that may explain why records were read repeatedly.</summary>
    private readonly ConcurrentQueue<string> _groupEvents = new();

    /// <summary>The log lines about records that librdkafka reported as delivered only because a later batch succeeded.</summary>
    private readonly ConcurrentQueue<string> _implicitAcknowledgements = new();

    /// <summary>For each group, the offsets at which it has read each record.</summary>
    private readonly Dictionary<GroupProtocol, Dictionary<int, List<long>>> _groups;
    private readonly DuplicateChecker _duplicates;
    private readonly string _bootstrap;
    private readonly Task _producing;
    private readonly Task _consuming;
    private int _sent;

    /// <param name="protocols">A group for each; one classic group by default.</param>
    public RunningApplication(string bootstrap, params GroupProtocol[] protocols)
    {
        _bootstrap = bootstrap;
        _duplicates = new(ProgramOf);
        _producing = Task.Run(() => ProduceAsync(bootstrap));
        _groups = protocols
            .DefaultIfEmpty(GroupProtocol.Classic)
            .ToDictionary(protocol => protocol, _ => new Dictionary<int, List<long>>());
        _consuming = Task.WhenAll(_groups.Keys.Select(protocol => Task.Run(() => Consume(bootstrap, protocol))));
    }

    /// <summary>The nodes of a cluster in which some nodes run Kafka; otherwise empty.</summary>
    public IReadOnlyList<MixedNode> MixedNodes { get; init; } = [];

    public int Sent => Volatile.Read(ref _sent);

    /// <summary>Valid after <see cref="CompleteAsync"/>.</summary>
    public int Read => _groups.Values.First().Values.Sum(offsets => offsets.Count);

    private async Task ProduceAsync(string bootstrap)
    {
        using var producer = StockClient.Producer(bootstrap, idempotent: true, onIdempotenceLog: OnProducerLog);
        var pending = new List<Task>();
        while (!_stopProducing.IsCancellationRequested)
        {
            for (var i = 0; i < RecordsPerBeat; i++)
            {
                var number = _sent++;
                pending.Add(SendAsync(producer, number));
            }

            await RealTime.PassAsync(Pace);
            pending.RemoveAll(task => task.IsCompleted);
        }

        await Task.WhenAll(pending);
    }

    private async Task SendAsync(IProducer<string?, string> producer, int number)
    {
        _duplicates.OnSent(number);
        try
        {
            var value = number.ToString(CultureInfo.InvariantCulture);
            await producer.ProduceAsync(new TopicPartition(MixedCluster.Topic, number % MixedCluster.Partitions), new() { Value = value });
            _duplicates.OnAcknowledged(number);
        }
        catch (KafkaException e)
        {
            Note($"record {number}: {e.Error}");
        }
    }

    private void Consume(string bootstrap, GroupProtocol protocol)
    {
        var config = new ConsumerConfig(StockClient.Reaching(bootstrap))
        {
            GroupId = protocol == GroupProtocol.Classic ? "application" : "new-application",
            GroupProtocol = protocol,
            AutoOffsetReset = AutoOffsetReset.Earliest,
            EnableAutoCommit = true,
            AutoCommitIntervalMs = 500,
            SessionTimeoutMs = protocol == GroupProtocol.Classic ? 30_000 : null,
            ReconnectBackoffMs = 20,
            ReconnectBackoffMaxMs = 200,
        };
        using var consumer = new ConsumerBuilder<Ignore, string>(config)
            .SetLogHandler((_, log) => OnConsumerLog(protocol, log))
            .SetPartitionsLostHandler((_, _) => NoteGroupEvent(protocol, "lost its partitions"))
            .SetErrorHandler((_, error) => NoteFatal(error))
            .Build();
        consumer.Subscribe(MixedCluster.Topic);
        while (!_stopConsuming.IsCancellationRequested)
        {
            try
            {
                if (consumer.Consume(TimeSpan.FromMilliseconds(200)) is { } read)
                    See(_groups[protocol], int.Parse(read.Message.Value, CultureInfo.InvariantCulture), read.Offset);
            }
            catch (ConsumeException e)
            {
                Note($"consumer: {e.Error}");
            }
        }

        consumer.Close();
    }

    private void OnProducerLog(LogMessage log)
    {
        _duplicates.OnLog(log);
        if (log.Facility == "IMPLICITACK")
            _implicitAcknowledgements.Enqueue(log.Message);
    }

    private void OnConsumerLog(GroupProtocol protocol, LogMessage log)
    {
        if (log.Facility is "COMMITFAIL" or "SESSTMOUT" or "MAXPOLL")
            NoteGroupEvent(protocol, log.Message);
    }

    private void NoteGroupEvent(GroupProtocol protocol, string text) =>
        _groupEvents.Enqueue(
            $"{protocol} group, record {Sent}, nodes [{string.Join(", ", MixedNodes.Select(node => node.Program))}]: {text}"
        );

    /// <summary>librdkafka reports every closed connection, but an application only needs the fatal errors.</summary>
    private void NoteFatal(Error error)
    {
        if (error.IsFatal)
            Note($"consumer: {error}");
    }

    private NodeProgram ProgramOf(string nodeId) =>
        MixedNodes.FirstOrDefault(node => $"{node.Id}" == nodeId)?.Program ?? NodeProgram.LogCluster;

    private bool IsCausedByKafka(int number, List<long> offsets) =>
        _duplicates.IsCausedByKafka(
            number,
            offsets.Select(offset => MixedCluster.ProducerEpochAt(MixedNodes, number % MixedCluster.Partitions, offset))
        );

    private void Note(string error)
    {
        lock (_lock)
            _errors.Add(error);
    }

    private void See(Dictionary<int, List<long>> seen, int number, long offset)
    {
        lock (_lock)
            seen[number] = [.. seen.GetValueOrDefault(number, []), offset];
    }

    /// <summary>How many offsets the slowest group has read.</summary>
    private int SeenCount
    {
        get
        {
            lock (_lock)
                return _groups.Values.Min(seen => seen.Values.Sum(offsets => offsets.Distinct().Count()));
        }
    }

    /// <summary>Completes when every group has read some hundred records that are not sent yet.</summary>
    public Task WaitForProgressAsync()
    {
        var wanted = Sent + ProgressRecords;
        return Wait.UntilAsync(() => SeenCount >= wanted, timeout: Wait.LongTimeout);
    }

    /// <summary>
    /// Stops the producer, lets the consumer read the rest, and checks that there was no error, no lost record, and no duplicate
    /// except those that <see cref="DuplicateChecker"/> attributes to Kafka.
    /// </summary>
    public async Task CompleteAsync()
    {
        await _stopProducing.CancelAsync();
        await _producing;
        // Duplicates may follow the last record, so each group reads up to the end of the log.
        var endOffset = MixedCluster.EndOffsetOf(_bootstrap);
        await Wait.IsReachedAsync(() => Task.FromResult(SeenCount >= endOffset), Wait.DefaultTimeout);
        await _stopConsuming.CancelAsync();
        await _consuming;
        Assert.Empty(_errors);
        foreach (var (protocol, seen) in _groups)
        {
            var missing = Enumerable.Range(0, Sent).Where(number => !seen.ContainsKey(number)).ToList();
            Assert.True(
                missing.Count == 0,
                $"The {protocol} group missed {missing.Count} of {Sent} records: {string.Join(", ", missing.Take(10))}. The topic has "
                    + $"{endOffset} offsets. librdkafka inferred these acknowledgements: {string.Join("; ", _implicitAcknowledgements)}"
            );
            var repeated = seen.Where(entry => entry.Value.Count > 1 && !IsCausedByKafka(entry.Key, entry.Value))
                .Select(entry => $"{entry.Key} at offsets {string.Join(" and ", entry.Value)}")
                .ToList();
            Assert.True(
                repeated.Count == 0,
                $"The {protocol} group read {repeated.Count} of {Sent} records repeatedly: {string.Join(", ", repeated.Take(10))}. "
                    + $"The producer bumped its epoch for these errors: {_duplicates.EpochBumps}.\n"
                    + string.Join('\n', _groupEvents.TakeLast(20))
            );
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stopProducing.CancelAsync();
        await _stopConsuming.CancelAsync();
        await Task.WhenAll(_producing, _consuming);
        _stopProducing.Dispose();
        _stopConsuming.Dispose();
    }
}
