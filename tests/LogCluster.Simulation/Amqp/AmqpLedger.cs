using LogCluster.Simulation.Amqp.Fates;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Amqp;

/// <summary>
/// Follows the messages of one durable queue, as its clients see them. A body is STREAM-NUMBER: a channel counts its publishes, and
/// repeats none.
/// </summary>
internal sealed class AmqpLedger(SimulatedWorld world, string queue)
{
    private readonly HashSet<string> _confirmed = [];
    private readonly HashSet<string> _settled = [];
    private readonly HashSet<string> _delivered = [];
    private readonly HashSet<string> _deliveredAsNew = [];
    private readonly HashSet<(string Body, TimeSpan OpenedAt)> _deliveredToChannel = [];
    private readonly Dictionary<string, TimeSpan> _storedAt = [];
    private readonly Dictionary<string, int> _lastDelivered = [];

    public string Queue { get; } = queue;

    public string Topic { get; init; } = $"{queue}-queue";

    /// <summary>It has one consumer, which requeues only by leaving.</summary>
    public bool IsOrdered { get; init; }

    public required AmqpWeather Weather { get; init; }

    public int ConfirmedCount => _confirmed.Count;

    public int DeliveryCount { get; private set; }

    /// <summary>A confirmed message that no consumer has acknowledged or rejected; null if there is none.</summary>
    public string? Outstanding => _confirmed.FirstOrDefault(body => !_settled.Contains(body));

    /// <summary>The consumers may leave.</summary>
    public bool IsClosed { get; set; }

    public void OnConfirmed(string body) => _confirmed.Add(body);

    /// <param name="openedAt">When the channel that got it was opened.</param>
    public void OnDelivered(string body, bool isRedelivered, TimeSpan openedAt)
    {
        DeliveryCount++;
        if (!isRedelivered && !_deliveredAsNew.Add(body))
            throw Fail(body, "came twice without the flag redelivered");
        if (_delivered.Add(body) && IsOrdered)
            CheckOrder(body, _lastDelivered, "was delivered after a later one");
        if (Weather == AmqpWeather.Calm && _settled.Contains(body))
            throw Fail(body, "returned after its acknowledgement, without a failover");
        if (Weather == AmqpWeather.Unflushed)
            return;
        if (_storedAt.TryGetValue(body, out var storedAt) && storedAt < openedAt)
            throw Fail(body, "returned after the channel that acknowledged it was closed");
        if (IsOrdered && !_deliveredToChannel.Add((body, openedAt)))
            throw Fail(body, "came twice to a channel that has requeued nothing");
    }

    public void OnSettled(string body) => _settled.Add(body);

    /// <summary>The node has confirmed the close of the channel that settled it.</summary>
    public void OnStored(string body) => _storedAt.TryAdd(body, world.Now);

    /// <summary>Checks what Kafka clients read from a topic that was never trimmed.</summary>
    public void CheckLog(List<TextRecord> records)
    {
        if (_confirmed.Except(records.Select(record => record.Value)).FirstOrDefault() is { } missing)
            throw Fail(missing, "was confirmed, but is not in the topic");
        Dictionary<string, int> last = [];
        records.ForEach(record => CheckOrder(record.Value!, last, "is in the topic twice, or after a later one"));
    }

    private void CheckOrder(string body, Dictionary<string, int> lastByStream, string violation)
    {
        var (stream, number) = (body.Split('-')[0], int.Parse(body.Split('-')[1]));
        if (number <= lastByStream.GetValueOrDefault(stream, -1))
            throw Fail(body, violation);
        lastByStream[stream] = number;
    }

    private SimulationException Fail(string body, string violation) => world.Fail($"message {body} of {Queue} {violation}");
}
