using System.Collections.Concurrent;
using Confluent.Kafka.Admin;

namespace LogCluster.Harness.Clients;

/// <summary>
/// Three workers of librdkafka on one partition, whose values end in a number. They reject some records, release some until they are dead,
/// and accept the others. Thread-safe.
/// </summary>
public sealed class QueueApplication : IAsyncDisposable
{
    public const string Topic = "queued";
    public const string DeadLetters = "dlq.queued";
    public const string Group = "workers";
    public const int DeliveryLimit = 3;

    private readonly ConcurrentQueue<(QueuedRecord Record, bool IsConfirmed)> _seen = new();
    private readonly List<ShareWorker> _workers;

    private QueueApplication(string bootstrap) =>
        _workers = [
            .. Enumerable
                .Range(0, 3)
                .Select(_ => new ShareWorker(
                    new(StockClient.Reaching(bootstrap), StringComparer.Ordinal) { ["reconnect.backoff.max.ms"] = "200" },
                    Group,
                    Topic,
                    record => OutcomeOf(record.Value),
                    (records, isConfirmed) => records.ForEach(record => _seen.Enqueue((record, isConfirmed)))
                )),
        ];

    public IEnumerable<(QueuedRecord Record, bool IsConfirmed)> Seen => _seen;

    /// <param name="settings">More settings of the group, as KEY=VALUE.</param>
    public static async Task<QueueApplication> StartAsync(string bootstrap, bool hasDeadLetters, params string[] settings)
    {
        using var admin = StockClient.Admin(bootstrap);
        await StockClient.CreateAsync(bootstrap, Topic);
        if (hasDeadLetters)
        {
            await StockClient.CreateAsync(bootstrap, DeadLetters, "errors.deadletterqueue.group.enable=true");
            settings = [.. settings, $"errors.deadletterqueue.topic.name={DeadLetters}", "errors.deadletterqueue.copy.record.enable=true"];
        }

        settings = [.. settings, "share.auto.offset.reset=earliest", $"share.delivery.count.limit={DeliveryLimit}"];
        var entries = settings
            .Select(setting => setting.Split('='))
            .Select(pair => new ConfigEntry
            {
                Name = pair[0],
                Value = pair[1],
                IncrementalOperation = AlterConfigOpType.Set,
            });
        await admin.IncrementalAlterConfigsAsync(new() { [new() { Type = ResourceType.Group, Name = Group }] = [.. entries] });
        return new(bootstrap);
    }

    public static Acknowledgement OutcomeOf(string value) =>
        value switch
        {
            [.., '7'] => Acknowledgement.Reject,
            [.., '1', '3'] => Acknowledgement.Release,
            _ => Acknowledgement.Accept,
        };

    public static string[] ValuesOf(string bootstrap, string topic) =>
        StockClient.Values(bootstrap, topic, (int)StockClient.EndOffset(bootstrap, topic));

    /// <summary>Waits until each record is accepted or a dead letter, or the time is over. Returns the dead letters.</summary>
    public async Task<string[]> DrainAsync(string bootstrap, IEnumerable<string> values, TimeSpan timeout)
    {
        var accepted = Seen.Select(seen => seen.Record.Value).Where(value => OutcomeOf(value) == Acknowledgement.Accept);
        string[] letters = [];
        await Wait.IsReachedAsync(
            () =>
            {
                letters = ValuesOf(bootstrap, DeadLetters);
                return Task.FromResult(!values.Except(accepted.Concat(letters), StringComparer.Ordinal).Any());
            },
            timeout
        );
        return letters;
    }

    /// <summary>The broken guarantees of a queue, in words.</summary>
    public static IEnumerable<string> Violations(
        IEnumerable<string> values,
        IEnumerable<(QueuedRecord Record, bool IsConfirmed)> seen,
        IEnumerable<string> deadLetters,
        bool isOrdered
    )
    {
        var (attempts, letters) = (
            seen.ToLookup(one => one.Record.Value, StringComparer.Ordinal),
            deadLetters.ToLookup(value => value, StringComparer.Ordinal)
        );
        foreach (var value in values)
        {
            var (own, verdict, deaths) = (
                attempts[value].OrderBy(one => (one.Record.Attempt, one.IsConfirmed)).ToList(),
                OutcomeOf(value),
                letters[value].Count()
            );
            if (deaths == 0 && (own.Count == 0 || verdict != Acknowledgement.Accept))
                yield return $"{value} is lost";
            if (deaths > (verdict == Acknowledgement.Accept && own.Exists(one => one.IsConfirmed) ? 0 : 1))
                yield return $"{value} has {deaths} dead letters";
            // An attempt that a broker has spoiled comes again with the same number.
            if (
                own.Exists(one => one.Record.Attempt > DeliveryLimit)
                || own.Where(one => one.IsConfirmed).CountBy(one => one.Record.Attempt).Any(same => same.Value > 1)
            )
                yield return $"{value} has the attempts {string.Join(' ', own.Select(one => one.Record.Attempt))}";
            if (verdict != Acknowledgement.Release && own.SkipLast(1).Any(one => one.IsConfirmed))
                yield return $"{value} was with another worker although its verdict was confirmed";
        }

        // A confirmation proves that the worker still had the lock when it saw the record.
        foreach (
            var key in seen.Where(one => isOrdered && one.IsConfirmed)
                .OrderBy(one => one.Record.SeenAt)
                .GroupBy(one => one.Record.Key, one => one.Record.Offset, StringComparer.Ordinal)
        )
        {
            if (!key.SequenceEqual(key.Order()))
                yield return $"key {key.Key} is out of order";
        }
    }

    public async ValueTask DisposeAsync() => await Task.WhenAll(_workers.Select(worker => worker.DisposeAsync().AsTask()));
}
