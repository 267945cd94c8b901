using System.Text;
using LogCluster.Core;
using LogCluster.Rules;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Exchanges;

/// <summary>
/// Checks that each message that an exchange accepted arrives once and never early, or is cancelled, or is a dead letter.
/// </summary>
/// <param name="skewMs">How far the clocks of the nodes may be wrong.</param>
internal sealed class ExchangeLedger(SimulatedWorld world, int skewMs)
{
    public int SkewMs => skewMs;

    public List<SentMessage> Sent { get; } = [];

    public long ArrivedCount { get; private set; }

    public void Check(string topic, int partitionCount, List<TextRecord> arrived, List<TextRecord> dead, bool isCompacted)
    {
        ArrivedCount += arrived.Count;
        var (byValue, letters) = (
            arrived.ToLookup(record => record.Value, StringComparer.Ordinal),
            dead.ToLookup(record => record.Value, StringComparer.Ordinal)
        );
        if (
            arrived.ExceptBy(Sent.Select(sent => sent.Value), record => record.Value, StringComparer.Ordinal).FirstOrDefault() is
            { } stranger
        )
            throw world.Fail($"{topic} has {stranger.Value}, which should never arrive");
        foreach (var sent in Sent)
        {
            var copies = byValue[sent.Value].ToList();
            var fate = (copies.Count, letters[sent.Value].Count()) switch
            {
                (0, 0) => Fate.Dropped,
                (1, 0) => Fate.Delivered,
                // The target has refused it, which is as far as it can get.
                (0, 1) when sent.IsLarge && letters[sent.Value].Single()[QueueHeaders.DeadTopic] == topic => Fate.Delivered,
                (0, 1) => Fate.Dead,
                _ => Fate.Doubled,
            };
            if (!sent.Allowed.HasFlag(fate) && !(fate == Fate.Dropped && isCompacted && arrived.Exists(later => later.Key == sent.Key)))
                throw world.Fail($"{topic}: {sent} is {fate}");
            if (
                copies is [var copy]
                && (
                    copy.TimestampMs < sent.NotBeforeMs - (3 * skewMs)
                    || copy.Partition != Partitioner.ForKey(Encoding.UTF8.GetBytes(sent.Key), partitionCount)
                )
            )
                throw world.Fail($"{topic}: {sent} came at {copy.TimestampMs} in partition {copy.Partition}");
        }

        foreach (var equal in Sent.Where(sent => sent.Order is not null).GroupBy(sent => (sent.Key, sent.Order)))
        {
            var offsets = equal.SelectMany(sent => byValue[sent.Value], (_, copy) => copy.Offset).ToList();
            if (!offsets.SequenceEqual(offsets.Order()))
                throw world.Fail($"{topic}: {equal.Key} is out of order: {string.Join(' ', offsets)}");
        }
    }
}

/// <param name="Order">Messages of one key with the same value here must keep their order.</param>
internal sealed record SentMessage(string Key, string Value, long NotBeforeMs, long? Order = null)
{
    /// <summary>A target may refuse it for its size.</summary>
    public bool IsLarge { get; init; }

    public Fate Allowed { get; set; } = Fate.Delivered;
}

[Flags]
internal enum Fate
{
    None = 0,
    Delivered = 1,
    Dropped = 2,
    Dead = 4,
    Doubled = 8,
}
