using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Records;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>
/// A node lives for a month of virtual time. In each round, clients with new names come and go; between rounds it stands still, which keeps
/// the test quick. Everything that has a lifetime has one of hours, so the second day is like every later one.
/// </summary>
public sealed class LongLifeTests
{
    private const int RoundsPerDay = 8;
    private const string LifetimeMs = "21600000";

    /// <summary>Collections that grow and shrink with the phase of some interval may differ by a few entries.</summary>
    private const int SlackEntries = 4;

    /// <summary>
    /// This queue drops its closed files when they are half of it, so its size lies anywhere between once and twice the open ones.
    /// </summary>
    private const string LazyQueue = "BoundedDisk._open";

    /// <summary>The collections that have a size limit instead of a lifetime, and do not reach it within two days.</summary>
    private static readonly (string Name, int Limit)[] Limited =
    [
        // The last thousand deleted topics, with two partitions each.
        ("DeletedTopicImage.<Topics>k__BackingField", 1_000),
        ("DeletedTopic.<EndOffsets>k__BackingField", 2_000),
        // Nine journal files, with seven logs each.
        ("JournalFile._ends", 63),
    ];

    private static readonly TimeSpan Work = TimeSpan.FromSeconds(20);

    [Fact]
    [Trait("Category", "Slow")]
    public void After_a_month_no_collection_is_larger_than_after_a_day()
    {
        using var meters = new NodeMeters();
        using var broker = new TestBroker(
            meters,
            ("log.initial.task.delay.ms", "1000"),
            ("logcluster.metrics.topics.max", "10"),
            ("log.roll.ms", "3600000"),
            ("log.cleaner.delete.retention.ms", LifetimeMs),
            ("offsets.topic.num.partitions", "2"),
            ("offsets.retention.minutes", "360"),
            ("transaction.state.log.num.partitions", "2"),
            ("transactional.id.expiration.ms", LifetimeMs),
            ("producer.id.expiration.ms", LifetimeMs),
            ("metadata.log.segment.ms", "3600000"),
            ("metadata.max.retention.ms", LifetimeMs)
        );
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("short", 1, ("retention.ms", LifetimeMs));
            await connection.CreateTopicAsync("week", 1, ("segment.ms", "604800000"), ("retention.ms", "604800000"));
            await connection.CreateTopicAsync("table", 1, ("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0"));
        });
        LiveDays(broker, 0, 2);
        var early = LiveDays(broker, 2, 1, counts: true);
        LiveDays(broker, 3, 21);
        // A whole week, because deadlines of retention come and go in that rhythm.
        var late = LiveDays(broker, 24, 7, counts: true);

        early[LazyQueue] *= 2;
        foreach (var (name, limit) in Limited)
            early[name] = limit;
        Assert.InRange(early.Count, 50, int.MaxValue);
        var grown = late.Where(collection => collection.Value > early.GetValueOrDefault(collection.Key) + SlackEntries)
            .Select(collection => $"{collection.Key}: from {early.GetValueOrDefault(collection.Key)} to {collection.Value}")
            .ToList();
        Assert.True(grown.Count == 0, string.Join('\n', grown));
    }

    /// <summary>Returns the largest size of each collection after a round.</summary>
    private static Dictionary<string, int> LiveDays(TestBroker broker, int firstDay, int days, bool counts = false)
    {
        var largest = new Dictionary<string, int>();
        foreach (var round in Enumerable.Range(firstDay * RoundsPerDay, days * RoundsPerDay))
        {
            broker.Run(connection => WorkAsync(broker, connection, round));
            broker.World.RunFor(Work);
            foreach (var (name, count) in counts ? CollectionCensus.Of(broker.Node) : [])
                largest[name] = Math.Max(count, largest.GetValueOrDefault(name));
            var rest = TimeSpan.FromDays(1) / RoundsPerDay;
            broker.Machine.Pause(rest);
            broker.World.RunFor(rest + Work);
        }

        return largest;
    }

    private static async Task WorkAsync(TestBroker broker, TestConnection connection, int round)
    {
        var name = $"name-{round}";
        await connection.CreateTopicAsync(name, 2);
        await connection.FindCoordinatorAsync(name);
        await connection.CommitAsync(name, "short", (0, round));
        await connection.JoinAloneAsync($"members-{round}");
        var producer = await connection.InitAsync(name);
        foreach (var topic in (string[])[name, "short", "week", "table"])
        {
            // A log without producers has its next deadline days ahead.
            var batch = Batch(
                broker,
                topic == "week"
                    ? new()
                    : new()
                    {
                        ProducerId = 1_000_000 + round,
                        ProducerEpoch = 0,
                        BaseSequence = 0,
                    }
            );
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync(topic, batch)).ErrorCode);
            var fetch = Fetch(LastFetchVersionByName, topic, Uuid.Zero, 0);
            (fetch.SessionEpoch, fetch.MaxWaitMs, fetch.MinBytes) = (0, 1_100, int.MaxValue);
            await connection.CallAsync(fetch, LastFetchVersionByName);
        }

        var transactional = Produce(
            12,
            "short",
            Uuid.Zero,
            Batch(
                broker,
                new()
                {
                    ProducerId = producer.ProducerId,
                    ProducerEpoch = producer.ProducerEpoch,
                    BaseSequence = 0,
                    IsTransactional = true,
                }
            )
        );
        transactional.TransactionalId = name;
        Assert.Equal(ErrorCode.None, (await connection.CallAsync(transactional, 12)).Only().ErrorCode);
        var ended = await connection.CallAsync(TransactionRequests.End(producer, isCommit: round % 2 == 0), TransactionRequests.EndVersion);
        Assert.Equal(ErrorCode.None, ended.ErrorCode);
        await connection.DeleteTopicAsync(name);
    }

    private static byte[] Batch(TestBroker broker, RecordBatchBuilder builder)
    {
        using (builder)
        {
            builder.Append(broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds(), "key"u8, "value"u8);
            return builder.Build().ToArray();
        }
    }
}
