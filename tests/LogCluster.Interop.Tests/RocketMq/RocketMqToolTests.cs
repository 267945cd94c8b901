using System.Collections.Concurrent;
using System.Text;

namespace LogCluster.Interop.RocketMq;

/// <summary><c>logctl</c> with the groups of running Java consumers.</summary>
public sealed class RocketMqToolTests
{
    [RocketMqFact]
    public async Task Running_consumers_follow_a_pause_a_reset_an_undo_and_a_redrive()
    {
        await using var node = await RocketMqNode.StartAsync();
        await RunAsync("topics create jobs");
        await ProduceAsync("first");
        var deliveries = new ConcurrentQueue<string>();
        await using var workers = new MemberProcess(
            deliveries.Enqueue,
            "java",
            node.JavaArguments($"{Repository.Clients}/RocketMqWorkers.java")
        );
        await WaitForDeliveryAsync("workers", "first", 1);
        await WaitForDeliveryAsync("caches", "first", 1);
        await WaitForOutputAsync("offsets lag workers -o csv", "workers,jobs,0,1,1,0");
        Assert.Matches("clustering.*jobs-0", await RunAsync("groups describe workers --members -o csv"));
        Assert.Contains("is broadcasting", await RunAsync("groups diagnose caches"), StringComparison.Ordinal);
        var rejection = await node.Logctl("offsets reset caches --topic jobs --to earliest --execute").TryAsync();
        Assert.Contains("store them locally", rejection.Errors, StringComparison.Ordinal);

        await Task.WhenAll(RunAsync("groups pause workers"), RunAsync("groups pause caches"));
        await ProduceAsync("second");
        await WaitForOutputAsync("offsets lag workers -o csv", "workers,jobs,0,1,2,1");
        await RunAsync("offsets reset workers --topic jobs --to latest --execute");
        await RunAsync("offsets undo workers --execute");
        Assert.Equal(2, deliveries.Count);
        await Task.WhenAll(RunAsync("groups resume workers"), RunAsync("groups resume caches"));
        await WaitForDeliveryAsync("workers", "second", 1);
        await WaitForDeliveryAsync("caches", "second", 1);

        await RunAsync("groups pause workers");
        await RunAsync("offsets reset workers --all-topics --to earliest --execute");
        await RunAsync("groups resume workers");
        await WaitForDeliveryAsync("workers", "first", 2);

        await ProduceAsync("poison");
        await WaitForOutputAsync("deadletters list", "workers.rmq.dlq");
        await RunAsync("deadletters redrive workers.rmq.dlq --execute");
        await WaitForDeliveryAsync("workers", "poison", 2);
        await WaitForDeliveryAsync("caches", "poison", 1);

        Task<string> RunAsync(string line) => node.Logctl(line).OutputAsync();

        Task ProduceAsync(string body) =>
            node.Logctl("produce jobs").RunAsync(input => input.WriteAsync(Encoding.UTF8.GetBytes(body)).AsTask());

        Task WaitForOutputAsync(string line, string text) =>
            Wait.ForAsync(() => RunAsync(line), output => output.Contains(text, StringComparison.Ordinal));

        Task WaitForDeliveryAsync(string group, string body, int count) =>
            Wait.ForAsync(
                () => Task.FromResult(string.Join('\n', deliveries)),
                all => all.AsSpan().Count($"{group} jobs {body} 0") == count,
                Wait.LongTimeout
            );
    }
}
