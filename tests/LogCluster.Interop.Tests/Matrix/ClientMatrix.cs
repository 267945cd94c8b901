using LogCluster.Interop.Drivers;

namespace LogCluster.Interop.Matrix;

/// <summary>
/// Each client writes real text, one line in each record, and each client reads it. The test compares values, keys, headers, timestamps and
/// order.
/// </summary>
public abstract class ClientMatrix(MatrixFixture fixture)
{
    internal const string Java = "java";

    protected async Task ReadAsync(string writer, string codec, string reader)
    {
        var topic = await fixture.TopicAsync(writer, codec);
        Assert.True(topic.Text.Bytes >= BytesMin);
        await InteropClient.All[reader].ReadAsync(fixture.Bootstrap, topic.Name, topic.Check());
    }

    protected abstract int BytesMin { get; }

    protected static TheoryData<string, string, string> Cases(
        Func<string, IEnumerable<string>> codecsOf,
        Func<string, string, bool> wanted,
        Func<string, string, string, bool>? chosen = null
    )
    {
        var cases = new TheoryData<string, string, string>();
        foreach (var writer in InteropClient.All.Keys)
        {
            foreach (var codec in codecsOf(writer))
            {
                foreach (
                    var reader in InteropClient.All.Keys.Where(reader =>
                        wanted(writer, reader) && chosen?.Invoke(writer, codec, reader) != false
                    )
                )
                    cases.Add(writer, codec, reader);
            }
        }

        return cases;
    }
}

/// <summary>
/// Runs on one node, with more than 10 MB in each codec. Each client writes and reads each codec, and reads each other client. <c>make
/// ci-long</c> adds the remaining combinations of all three, and <c>make ci</c> rotates the codecs.
/// </summary>
public sealed class EveryClientReadsEveryOtherTests(MatrixFixture fixture) : ClientMatrix(fixture), IClassFixture<MatrixFixture>
{
    private static readonly string[] Codecs = ["none", "gzip", "snappy", "lz4", "zstd"];

    public static TheoryData<string, string, string> OtherClients =>
        Cases(_ => Rotation.Select(Codecs), (writer, reader) => writer != Java && reader != Java, CoversPairs);

    public static TheoryData<string, string, string> KafkaConsole =>
        Cases(_ => Rotation.Select(Codecs), (writer, reader) => writer == Java || reader == Java, CoversPairs);

    public static TheoryData<string, string, string> Remaining =>
        Cases(_ => Codecs, (_, _) => true, (writer, codec, reader) => !CoversPairs(writer, codec, reader));

    protected override int BytesMin => 10_000_000;

    /// <summary>A Latin square: with each codec, a writer gets the next reader.</summary>
    private static bool CoversPairs(string writer, string codec, string reader)
    {
        var clients = InteropClient.All.Keys.Order(StringComparer.Ordinal).ToList();
        return reader == clients[(clients.IndexOf(writer) + Array.IndexOf(Codecs, codec)) % clients.Count];
    }

    [KafkaToolsTheory]
    [Trait("Category", "Long")]
    [MemberData(nameof(Remaining))]
    public Task Each_client_reads_each_codec_of_each_other(string writer, string codec, string reader) => ReadAsync(writer, codec, reader);

    [Theory]
    [MemberData(nameof(OtherClients))]
    public Task Each_client_reads_what_another_one_wrote(string writer, string codec, string reader) => ReadAsync(writer, codec, reader);

    [KafkaToolsTheory]
    [MemberData(nameof(KafkaConsole))]
    public Task Kafkas_console_tools_and_the_clients_read_each_other_unchanged(string writer, string codec, string reader) =>
        ReadAsync(writer, codec, reader);
}

/// <summary>The first test of each client that needs no Java: it reads a short text that it has written.</summary>
[Trait("Category", "Smoke")]
public sealed class EveryClientReadsItsOwnTests(ShortMatrixFixture fixture) : ClientMatrix(fixture), IClassFixture<ShortMatrixFixture>
{
    public static TheoryData<string> Clients => [.. InteropClient.All.Keys.Where(client => client != Java)];

    protected override int BytesMin => 100_000;

    [Theory]
    [MemberData(nameof(Clients))]
    public Task A_client_reads_what_it_wrote(string client) => ReadAsync(client, "lz4", client);
}

/// <summary>Runs on three nodes, which all restart between writing and reading.</summary>
public sealed class EveryClientReadsAfterARollTests(ClusterMatrixFixture fixture)
    : ClientMatrix(fixture),
        IClassFixture<ClusterMatrixFixture>
{
    public static TheoryData<string, string, string> OtherClients => Of((writer, reader) => writer != Java && reader != Java);

    public static TheoryData<string, string, string> KafkaConsole => Of((writer, reader) => writer == Java || reader == Java);

    protected override int BytesMin => 100_000;

    [Theory]
    [MemberData(nameof(OtherClients))]
    public Task Each_client_reads_what_another_one_wrote(string writer, string codec, string reader) => ReadAsync(writer, codec, reader);

    [KafkaToolsTheory]
    [Trait("Category", "Long")]
    [MemberData(nameof(KafkaConsole))]
    public Task Kafkas_console_tools_and_the_clients_read_each_other_unchanged(string writer, string codec, string reader) =>
        ReadAsync(writer, codec, reader);

    private static TheoryData<string, string, string> Of(Func<string, string, bool> wanted) =>
        Cases(writer => [ClusterMatrixFixture.CodecOf(writer)], wanted);
}
