using LogCluster.Broker.Tests.Support;
using LogCluster.Simulation.Amqp;
using LogCluster.Storage.Disk;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>A temporary queue that outgrows its 8 MiB of memory.</summary>
[Trait("Category", "Slow")]
public sealed class AmqpSpillTests : IDisposable
{
    private static readonly string Large = new('x', 100_000);
    private static readonly TimeSpan Moment = TimeSpan.FromSeconds(5);

    private readonly TestBroker _broker = AmqpNodes.One();

    public AmqpSpillTests()
    {
        _broker.Stop();
        _broker.Limits = _broker.Limits with { MemoryBytes = 64 << 20 };
        _broker.Start();
    }

    private List<string> Files =>
        [.. _broker.Machine.Disk.ListFiles(_broker.Node.DataDirectory).Where(name => name.StartsWith("spill-", StringComparison.Ordinal))];

    public void Dispose() => _broker.Dispose();

    [Fact]
    public void More_small_messages_than_memory_has_records_for_come_back_in_order() =>
        _broker.RunAmqp(async channel =>
        {
            List<string> bodies = [.. Enumerable.Range(0, 25_000).Select(number => $"{number}")];
            await channel.FillAsync(await channel.DeclareAsync("tail", exclusive: true), bodies);
            Assert.NotEmpty(Files);
            Assert.Equal(bodies.Count, await channel.CountAsync("tail"));
            await channel.ConsumeAsync("tail", noAck: true);
            foreach (var body in bodies)
                Assert.Equal(body, (await channel.NextAsync())["body"]);
            await _broker.Delay(Moment);
            Assert.Empty(Files);
        });

    [Fact]
    public void A_held_message_keeps_only_its_own_file_and_a_purge_frees_the_others() =>
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("tail", exclusive: true);
            await FillAsync(channel, 30);
            await channel.FillAsync("tail", "held");
            await FillAsync(channel, 200);
            for (var i = 0; i < 30; i++)
                await channel.GetAsync("tail", noAck: true);
            var held = (await channel.GetAsync("tail"))!;
            Assert.Equal(3, Files.Count);
            Assert.Equal(200, (await channel.CallAsync("queue.purge", "tail")).Number("messages"));
            channel.Reject(held, requeue: true);
            await _broker.Delay(Moment);
            Assert.Single(Files);
            await channel.FillAsync("tail", "new");
            Assert.Equal(["held", "new"], await channel.DrainAsync("tail"));
        });

    [Fact]
    public void Spilled_messages_obey_priorities() =>
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("tail", new() { ["x-max-priority"] = 2 }, exclusive: true);
            await FillAsync(channel, 100);
            await channel.PublishAsync("", "tail", "urgent", new() { ["priority"] = 2 });
            var bodies = await channel.DrainAsync("tail");
            Assert.Equal((101, "urgent"), (bodies.Count, bodies[0]));
        });

    [Theory]
    [InlineData("x-max-length", 60, 60)]
    [InlineData("x-max-length-bytes", 5_000_000, 50)]
    [InlineData("x-message-ttl", 1_000, 0)]
    public void Spilled_messages_obey_limits_and_become_dead_letters(string argument, int limit, int keptCount) =>
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("dead", exclusive: true);
            await channel.DeclareAsync("tail", AmqpDeadLetterTests.Into("dead", (argument, limit)), exclusive: true);
            await FillAsync(channel, 100);
            await _broker.Delay(Moment);
            Assert.Equal(
                (keptCount, 100 - keptCount),
                ((await channel.DrainAsync("tail")).Count, (await channel.DrainAsync("dead")).Count)
            );
        });

    [Fact]
    public void A_queue_takes_a_share_of_the_free_space_and_its_files_end_with_it()
    {
        var disk = _broker.Machine.Disk;
        disk.Faults.CapacityBytes = 100_000_000;
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("tail", exclusive: true);
            while (await channel.PublishAsync("", "tail", Large)) { }

            Assert.InRange(disk.GetFreeBytes("/"), 80_000_000, 88_000_000);
            await channel.FillAsync(await channel.DeclareAsync("other", exclusive: true), Enumerable.Repeat(Large, 30));
            await channel.Client.CloseAsync();
            await _broker.Delay(Moment);
            Assert.Empty(Files);
            Assert.Equal(0, _broker.Node.Budgets!.AmqpTemporary.UsedBytes);
        });
    }

    [Fact]
    public void A_start_deletes_the_files_of_a_crash_and_no_others()
    {
        _broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("tail", exclusive: true);
            await FillAsync(channel, 50);
        });
        _broker.Kill();
        Assert.NotEmpty(Files);
        _broker.Machine.Disk.Open($"{_broker.Node.DataDirectory}/spill-notes.tmp", DiskOpen.CreateNew).Dispose();
        _broker.Start();
        Assert.Equal(["spill-notes.tmp"], Files);
    }

    private static async Task FillAsync(AmqpChannel channel, int count)
    {
        for (var i = 0; i < count; i++)
            await channel.FillAsync("tail", Large);
    }
}
