namespace LogCluster.Interop.Amqp;

/// <summary>RabbitMQ clients, unchanged. The expected outputs are those of the same programs on RabbitMQ 4.2.</summary>
public sealed class AmqpClientTests(AmqpFixture node) : IClassFixture<AmqpFixture>
{
    /// <summary>Confirms, a return, counts, a body of several frames, typed headers, prefetch, a requeue, a cancel and an error.</summary>
    private const string Tour = """
        returned 312
        ready 2
        large 300000
        one false text/plain 8 Oslo
        one true text/plain 8 Oslo
        two false text/plain 8 Oslo
        cancelled
        closed 404

        """;

    [Fact]
    [Trait("Category", "Smoke")]
    public Task Pika_makes_the_tour() => TourAsync("pika-tour.py", "/usr/bin/python3");

    [Fact]
    [Trait("Category", "Smoke")]
    public Task Amqplib_makes_the_tour() => TourAsync("amqplib-tour.mjs", "node");

    [Fact]
    public Task The_Java_client_makes_the_tour() =>
        TourAsync("RabbitTour.java", "java", "-cp", "/usr/share/java/amqp-client.jar:/usr/share/java/slf4j-api.jar");

    [Theory]
    [Trait("Category", "Smoke")]
    [InlineData("hello", "received: hello from AMQP")]
    [InlineData(
        "work_queue",
        "first worker starts: photo-1",
        "second worker finishes: photo-2",
        "second worker finishes: photo-3",
        "second worker finishes: photo-1"
    )]
    [InlineData("publish_subscribe", "shop: tea 3.50", "kiosk: tea 3.50")]
    [InlineData("routing", "support: parcel lost", "tracking: parcel sent", "tracking: parcel lost")]
    [InlineData("topics", "billing: order.us.paid", "billing: order.eu.paid", "europe: order.eu.parcel.lost", "europe: order.eu.paid")]
    [InlineData("request_reply", "call-1: 12 boxes of tea")]
    public async Task The_classic_patterns_print_what_arrived(string pattern, params string[] lines)
    {
        var program = new Tool(Executables.Built("Patterns"), pattern, node.Uri) { TimeLimit = Wait.DefaultTimeout };
        Assert.Equal(string.Join('\n', lines) + '\n', await program.OutputAsync());
    }

    [Fact]
    public async Task A_message_of_basic_get_takes_no_room_from_a_global_prefetch()
    {
        await using var client = await AmqpClient.ConnectAsync(node.Uri);
        await client.DeclareAsync("pulled");
        await client.DeclareAsync("pushed");
        await client.ConsumeAsync("pushed");
        await client.Channel.BasicQosAsync(prefetchSize: 0, prefetchCount: 1, global: true);
        await client.PublishAsync("pulled", "held");
        Assert.Equal("held", await client.GetAsync("pulled", autoAck: false));

        await client.PublishAsync("pushed", "tea");

        Assert.Equal(["tea"], await client.ReceiveUntilAsync("tea"));
    }

    private async Task TourAsync(string script, string program, params string[] options) =>
        Assert.Equal(Tour, await new Tool(program, [.. options, Path.Combine(Repository.Clients, script), node.Uri, script]).OutputAsync());
}
