using LogCluster.RocketMq.Wire;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.RocketMq;

/// <summary>
/// Sends ordinary, delayed and half messages, and leaves some decisions to check-backs. In the end, the topic must contain each
/// acknowledged and committed message once, in its queue, and no message that was rolled back.
/// </summary>
internal sealed class HalfMessageProducer(ClusterWorkload workload) : RocketMqActor(workload, "producer")
{
    private static readonly TimeSpan DeliveryMax = TimeSpan.FromMinutes(6);

    /// <summary>The queue of each message that must arrive.</summary>
    private readonly Dictionary<string, int> _expected = [];
    private int _sentCount;
    private TimeSpan? _deadline;
    private bool _isDone;

    public int ExpectedCount => _expected.Count;

    protected override bool IsDone => _isDone;

    protected override async Task StepAsync(RocketMqClient client)
    {
        await client.HeartbeatAsync("observers", Topic);
        var checks = client.Pushed.FindAll(pushed => pushed.Code == (int)RequestCode.CheckTransaction);
        client.Pushed.Clear();
        foreach (var check in checks)
            await client.EndAsync(check, commits: _expected.ContainsKey(RocketMqClient.BodiesOf(check)[0]));
        await (Shared.IsEnding ? AuditAsync() : SendAsync(client));
    }

    private async Task SendAsync(RocketMqClient client)
    {
        var (kind, queue) = (Random.Next(4), Random.Next(PartitionsOf(Topic).Count));
        var body = $"{(kind > 1 ? "half" : "plain")}-{_sentCount++}";
        // Applications reuse message objects, and with them their ids.
        var sent = await client.SendAsync(
            Topic,
            body,
            kind > 1 ? "TRAN_MSG=true UNIQ_KEY=reused CHECK_IMMUNITY_TIME_IN_SECONDS=2" : $"DELAY={kind}",
            queue
        );
        if (kind < 3)
            _expected.Add(body, queue);
        if (kind > 1 && Random.Next(3) > 0)
            await client.EndAsync(sent, commits: kind == 2);
    }

    private async Task AuditAsync()
    {
        var stored = (await ReadAllAsync(Topic)).ToLookup(record => record.Value, record => record.Partition);
        foreach (var copies in stored)
        {
            var isExpected = _expected.TryGetValue(copies.Key, out var queue);
            if (copies.Count() > 1 || (isExpected ? copies.First() != queue : copies.Key.StartsWith("half", StringComparison.Ordinal)))
                throw World.Fail(
                    $"{copies.Key} is in the queues [{string.Join(' ', copies)}], but belongs in {(isExpected ? queue : "none")}"
                );
        }

        var missing = _expected.Keys.FirstOrDefault(body => !stored.Contains(body));
        _isDone = missing is null;
        if (!_isDone && World.Now > (_deadline ??= World.Now + DeliveryMax))
            throw World.Fail($"the message {missing} is lost");
        await Delay(2_000);
    }
}
