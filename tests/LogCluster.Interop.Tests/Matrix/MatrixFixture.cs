using LogCluster.Interop.Drivers;

namespace LogCluster.Interop.Matrix;

/// <summary>One node, with more than 10 MB of text from each writer in each codec. The first test that needs a topic writes it.</summary>
public class MatrixFixture : IAsyncLifetime
{
    private readonly Dictionary<(string Writer, string Codec), WrittenTopic> _topics = [];
    private IBrokers? _brokers;

    private protected IBrokers Brokers => _brokers!;

    private protected virtual RealText Text => RealText.OfThisMachine;

    public string Bootstrap => Brokers.Bootstrap;

    private protected virtual async Task<IBrokers> StartAsync() => await BrokerProcess.StartAsync();

    internal async Task<WrittenTopic> TopicAsync(string writer, string codec)
    {
        if (_topics.TryGetValue((writer, codec), out var topic))
            return topic;
        var client = InteropClient.All[writer];
        topic = new WrittenTopic($"{writer}-{codec}", Text, client);
        await client.WriteAsync(Bootstrap, topic.Name, codec, topic.Text);
        return _topics[(writer, codec)] = topic;
    }

    public virtual async Task InitializeAsync() => _brokers = await StartAsync();

    public async Task DisposeAsync() => await Brokers.DisposeAsync();
}

/// <summary>One node, with a shorter text.</summary>
public sealed class ShortMatrixFixture : MatrixFixture
{
    private protected override RealText Text => RealText.Short;
}

/// <summary>Three nodes, with a shorter text from each writer in different codecs. Then every node restarts, one after the other.</summary>
public sealed class ClusterMatrixFixture : MatrixFixture
{
    private static readonly string[] Codecs = ["gzip", "snappy", "lz4", "zstd"];

    private protected override RealText Text => RealText.Short;

    internal static string CodecOf(string writer) =>
        Codecs[InteropClient.All.Keys.Order(StringComparer.Ordinal).ToList().IndexOf(writer) % Codecs.Length];

    private protected override async Task<IBrokers> StartAsync() => await BrokerCluster.StartAsync();

    public override async Task InitializeAsync()
    {
        await base.InitializeAsync();
        foreach (var writer in InteropClient.All.Keys.Where(writer => writer != ClientMatrix.Java || KafkaTools.Missing is null))
            await TopicAsync(writer, CodecOf(writer));
        await Brokers.RestartAsync(killed: false);
    }
}
