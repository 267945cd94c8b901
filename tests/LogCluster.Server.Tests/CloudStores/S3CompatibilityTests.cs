using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;
using LogCluster.CloudStores;
using LogCluster.Storage.Objects;

namespace LogCluster.Server.Tests.CloudStores;

/// <summary>Addressing styles, AWS environment variables, throttling and archived objects, against a stub on loopback.</summary>
[Trait("Category", "Slow")]
public sealed class S3CompatibilityTests : IDisposable
{
    private const string EmptyListing = "<ListBucketResult></ListBucketResult>";

    private readonly TcpListener _server = new(IPAddress.Loopback, Ports.Free());
    private readonly ConcurrentQueue<string> _requests = [];
    private Func<(int Status, string Body)> _respond = () => (200, EmptyListing);

    public S3CompatibilityTests()
    {
        _server.Start();
        _ = ServeAsync();
    }

    private string Url => $"http://{_server.LocalEndpoint}";

    public void Dispose() => _server.Dispose();

    [Theory]
    [InlineData("?endpoint=http://store.test", "", "http://store.test/old", "us-east-1")]
    [InlineData("?endpoint=http://store.test&addressing=virtual", "AWS_REGION=auto", "http://old.store.test/", "auto")]
    [InlineData(
        "?endpoint=http://store.test&region=own",
        "AWS_REGION=other AWS_ENDPOINT_URL=http://other.test",
        "http://store.test/old",
        "own"
    )]
    [InlineData("", "AWS_ENDPOINT_URL=http://store.test", "http://store.test/old", "us-east-1")]
    [InlineData("?region=own&addressing=path", "AWS_ENDPOINT_URL_S3=http://store.test", "http://store.test/old", "own")]
    [InlineData("?addressing=virtual", "AWS_ENDPOINT_URL=http://store.test AWS_REGION=eu-west-1", "http://old.store.test/", "eu-west-1")]
    public async Task The_address_and_the_environment_select_the_host_and_the_region(
        string options,
        string variables,
        string url,
        string region
    )
    {
        await ListAsync(options, variables);
        Assert.StartsWith($"GET {url}", _requests.First(), StringComparison.Ordinal);
        Assert.Contains($"/{region}/s3/aws4_request", _requests.First(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("?endpoint=http://store.test", "add addressing=virtual to its address")]
    [InlineData("?endpoint=http://store.test&addressing=host", "addressing=virtual or path")]
    public async Task A_wrong_addressing_style_is_explained(string options, string words)
    {
        _respond = () => (403, ErrorOf("PathStyleDomainForbidden"));
        Assert.Contains(words, await ListAsync(options, variables: ""), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(503)]
    [InlineData(429)]
    public async Task Uploads_and_reads_outlast_throttling(int status)
    {
        const int AttemptCount = 5;
        _respond = () => _requests.Count % AttemptCount == 0 ? (200, "x") : (status, ErrorOf("SlowDown"));
        using var store = Open();
        var (fillCount, read) = (0, new byte[1]);

        await store.PutAsync("key", 1, FillAsync, CancellationToken.None);
        await store.ReadAsync("key", 0, read, CancellationToken.None);

        Assert.Equal((1, 2 * AttemptCount, (byte)'x'), (fillCount, _requests.Count, read[0]));
        Assert.All(_requests.Take(AttemptCount), request => Assert.EndsWith("\nx", request, StringComparison.Ordinal));

        ValueTask FillAsync(Memory<byte> content)
        {
            content.Span.Fill((byte)'x');
            fillCount++;
            return default;
        }
    }

    [Fact]
    public async Task Listings_and_reads_report_archived_objects()
    {
        using var store = Open();
        string[] classes = ["STANDARD", "GLACIER_IR", "GLACIER", "DEEP_ARCHIVE"];
        var objects = classes.Select(name => $"<Contents><Key>{name}</Key><Size>1</Size><StorageClass>{name}</StorageClass></Contents>");
        _respond = () => (200, $"<ListBucketResult>{string.Concat(objects)}</ListBucketResult>");
        var listed = await store.ListAsync("", CancellationToken.None).SingleAsync();
        Assert.Equal([false, false, true, true], listed.Select(one => one.IsArchived));

        _respond = () => (403, ErrorOf("InvalidObjectState"));
        await Assert.ThrowsAsync<ArchivedObjectException>(() => store.ReadAsync("GLACIER", 0, new byte[1], CancellationToken.None));
    }

    private static string ErrorOf(string code) => $"<Error><Code>{code}</Code><Message>No.</Message></Error>";

    private S3Store Open() => new(new("old", new(Url), "us-east-1", UsesPathStyle: true) { AccessKeyId = "id", SecretAccessKey = "s" });

    /// <summary>Runs logctl in an empty environment, with the stub as its HTTP proxy, so that no host name is resolved.</summary>
    private async Task<string> ListAsync(string options, string variables)
    {
        string[] words =
        [
            "--ignore-environment",
            $"DOTNET_ROOT={Environment.GetEnvironmentVariable("DOTNET_ROOT")}",
            "HOME=/nonexistent",
            $"HTTP_PROXY={Url}",
            $"HTTPS_PROXY={Url}",
            "AWS_EC2_METADATA_DISABLED=true",
            "AWS_ACCESS_KEY_ID=id",
            "AWS_SECRET_ACCESS_KEY=s",
            .. variables.Split(' ', StringSplitOptions.RemoveEmptyEntries),
            Executables.Logctl,
            "backup",
            "list",
            $"s3://old/mine{options}",
        ];
        return (await new Tool("env", words).TryAsync()).Errors;
    }

    private async Task ServeAsync()
    {
        while (await _server.AcceptTcpClientAsync() is var client)
        {
            using (client)
                await RespondAsync(client.GetStream());
        }
    }

    private async Task RespondAsync(NetworkStream stream)
    {
        using var reader = new StreamReader(stream, Encoding.Latin1);
        var (request, length) = (new StringBuilder(), 0);
        while (await reader.ReadLineAsync() is { Length: > 0 } line)
        {
            request.Append(line).Append('\n');
            if (line.Split(": ") is ["Content-Length", var value])
                length = int.Parse(value, CultureInfo.InvariantCulture);
        }

        var content = new char[length];
        if (length > 0)
        {
            await stream.WriteAsync("HTTP/1.1 100 Continue\r\n\r\n"u8.ToArray());
            await reader.ReadBlockAsync(content);
        }

        _requests.Enqueue($"{request.Append(content)}");
        var (status, body) = _respond();
        await stream.WriteAsync(
            Encoding.Latin1.GetBytes($"HTTP/1.1 {status} Status\r\nContent-Length: {body.Length}\r\nConnection: close\r\n\r\n{body}")
        );
    }
}
