using Confluent.Kafka;
using LogCluster.LoadGenerator.Clusters;

namespace LogCluster.LoadGenerator.Workloads;

/// <summary>
/// A stock consumer in a group that reads new records of a <see cref="SteadyProducer"/>, and measures their end-to-end latencies. It starts
/// when it is created, and stops once.
/// </summary>
internal sealed class TailConsumer
{
    private static readonly TimeSpan PollTime = TimeSpan.FromMilliseconds(100);

    private readonly IConsumer<Ignore, byte[]> _consumer;
    private readonly Thread _thread;
    private volatile bool _isStopping;
    private volatile Latencies _latencies = new();

    public TailConsumer(string bootstrap, string group, IEnumerable<string> topics)
    {
        var config = new ConsumerConfig
        {
            BootstrapServers = bootstrap,
            GroupId = group,
            AutoOffsetReset = AutoOffsetReset.Earliest,
            // The default gives the only partition of each topic to the same member.
            PartitionAssignmentStrategy = PartitionAssignmentStrategy.RoundRobin,
        };
        _consumer = new ConsumerBuilder<Ignore, byte[]>(config).SetLogHandler((_, _) => { }).Build();
        _consumer.Subscribe(topics);
        _thread = new Thread(Read);
        _thread.Start();
    }

    public Latencies Latencies => _latencies;

    public int AssignedPartitions => _consumer.Assignment.Count;

    public void Forget() => _latencies = new();

    public void Stop()
    {
        _isStopping = true;
        _thread.Join();
        _consumer.Close();
        _consumer.Dispose();
    }

    private void Read()
    {
        while (!_isStopping)
        {
            try
            {
                if (_consumer.Consume(PollTime) is { } record)
                    _latencies.Add(SteadyProducer.AgeOf(record.Message.Value));
            }
            catch (ConsumeException e) when (e.Error.Code == ErrorCode.UnknownTopicOrPart)
            {
                // It asked a node that had not heard of the new topic, and will retry.
            }
        }
    }
}
