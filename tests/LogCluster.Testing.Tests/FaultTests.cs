using Xunit.Abstractions;

namespace LogCluster.Testing.Tests;

[Trait("Category", "Slow")]
public sealed class FaultTests(ITestOutputHelper output)
{
    [Theory]
    [InlineData("kill")]
    [InlineData("pause")]
    [InlineData("cut off")]
    public async Task Another_node_takes_over_and_no_record_is_lost(string fault)
    {
        await using var kafka = await TestCluster.StartAsync(new() { NodeCount = 3 }, output.WriteLine);
        await kafka.CreateTopicAsync("t");
        var values = Clients.Values(6_000);
        using var producer = kafka.Producer();
        await producer.SendAsync("t", values[..1_000]);
        var leader = await kafka.WaitForLeaderAsync("t");
        var sent = producer.SendAsync("t", values[1_000..5_000]);
        if (fault is "cut off")
            leader.CutOff();
        else
            await (fault is "kill" ? leader.KillAsync() : leader.PauseAsync());
        Assert.NotSame(leader, await kafka.WaitForLeaderAsync("t"));

        leader.Reconnect();
        leader.Resume();
        if (fault is "kill")
            await leader.RestartAsync();
        // After the next loss, acks=all needs the node that came back.
        await (await kafka.WaitForLeaderAsync("t")).KillAsync();
        await Task.WhenAll(sent, producer.SendAsync("t", values[5_000..]));
        using var consumer = kafka.Consumer("t");
        Assert.Equal(values, consumer.Take(values.Count));
    }
}
