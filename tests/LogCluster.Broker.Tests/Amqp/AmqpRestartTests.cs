namespace LogCluster.Broker.Tests.Amqp;

public sealed class AmqpRestartTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void BindingsAndUnreadMessagesSurviveButTemporaryQueuesDoNot(bool losesPower)
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("mine", exclusive: true);
            await channel.DeclareAsync("jobs");
            await channel.BindAsync("jobs", "amq.fanout");
            await channel.FillAsync("jobs", "done", "held", "unread");
            channel.Ack((await channel.GetAsync("jobs"))!);
            await channel.CloseAsync();
            Assert.NotNull(await (await channel.Client.OpenAsync()).GetAsync("jobs"));
        });
        if (losesPower)
            broker.Kill(powerLoss: true);
        else
            broker.Stop();
        broker.Start();
        broker.RunAmqp(async channel =>
        {
            Assert.True(await channel.PublishAsync("amq.fanout", "", "new"));
            // Acknowledgements are replicated, but not flushed.
            Assert.Equal(["held", "unread", "new"], (await channel.DrainAsync("jobs")).SkipWhile(body => losesPower && body == "done"));
            await broker.Delay(TimeSpan.FromSeconds(3));
            Assert.Equal(404, await channel.CountAsync("mine").RefusalAsync());
        });
    }

    [Fact]
    public void AClientOfAnotherNodeOnlyPausesWhenTheLeaderDies()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, channel => channel.DeclareAsync("jobs"));
        var leader = cluster.Image.FindTopic("jobs")!.Partitions[0].Leader.Value;
        cluster.RunAmqp((leader % 3) + 1, async channel =>
        {
            await channel.FillAsync("jobs", "a", "b");
            await channel.ConsumeAsync("jobs", prefetch: 1);
            var held = await channel.NextAsync();
            cluster.Kill(leader);
            channel.Ack(held);
            await channel.FillAsync("jobs", "c");
            var next = await channel.NextAsync();
            channel.Ack(next);
            Assert.Equal(("a", "b", "c"), (held["body"], next["body"], (await channel.NextAsync())["body"]));
        });
    }
}
