using System.Net;
using System.Security.Cryptography;
using System.Text;
using LogCluster.CloudStores;
using LogCluster.Storage.Objects;

namespace LogCluster.Server.Tests.CloudStores;

/// <summary>Azure addresses, and the responses that Azurite cannot produce, against a stub on loopback.</summary>
[Trait("Category", "Slow")]
public sealed class AzureStoreTests : IDisposable
{
    private const string Secret = "do-not-tell";

    private static readonly CancellationToken Never = CancellationToken.None;

    private readonly string _url = $"http://127.0.0.1:{Ports.Free()}/{AzuriteProcess.Account}/";
    private readonly HttpListener _server = new();

    public AzureStoreTests()
    {
        _server.Prefixes.Add(_url);
        _server.Start();
    }

    public void Dispose() => _server.Close();

    [Theory]
    [InlineData("azure://shop/logs", "azure://shop/logs", "")]
    [InlineData("azure://Shop/logs/a/b%20c/", "azure://shop/logs/a/b c", "a/b c/")]
    public void An_address_names_the_account_the_container_and_the_prefix(string text, string printed, string prefix)
    {
        var address = BucketAddress.Parse(text, "The address");
        Assert.Equal((new AzureAddress("shop", "logs"), printed, prefix), (address.Cloud, $"{address}", address.KeyPrefix));
    }

    [Theory]
    [InlineData("azure://shop", "container name")]
    [InlineData("azure://shop/Logs", "container name")]
    [InlineData("azure://shop.blob.core.windows.net/logs", "account name")]
    [InlineData("azure://shop:443/logs", "account name")]
    [InlineData($"azure://shop/logs?sig={Secret}", "AZURE_STORAGE_SAS_TOKEN")]
    [InlineData($"azure://shop:{Secret}@shop/logs", "credentials")]
    [InlineData("azure://shop/logs?endpoint=https://store.test", "AZURE_STORAGE_SERVICE_ENDPOINT")]
    [InlineData($"https://shop.blob.core.windows.net/logs?sig={Secret}", "azure://ACCOUNT/CONTAINER/PREFIX")]
    public void An_invalid_address_is_explained_but_not_quoted(string text, string words)
    {
        var failure = Assert.Throws<FormatException>(() => BucketAddress.Parse(text, "The address"));
        Assert.Contains(words, failure.Message, StringComparison.Ordinal);
        Assert.DoesNotContain(Secret, failure.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(Secret, "AZURE_STORAGE_CONNECTION_STRING must be a connection string")]
    [InlineData($"AccountName=tests;AccountKey={Secret};BlobEndpoint=http://127.0.0.1:1/tests", "must be a connection string")]
    [InlineData("AccountName=other;AccountKey=AAAA;BlobEndpoint=http://127.0.0.1:1/other", "names the account other")]
    [InlineData($"BlobEndpoint=http://127.0.0.1:1/tests;SharedAccessSignature=sv=2020-12-06&sig={Secret}", "Connection refused")]
    public async Task An_unusable_connection_string_is_explained_but_not_quoted(string connectionString, string words)
    {
        using var store = Open(connectionString);
        var failure = await Assert.ThrowsAsync<IOException>(() => store.DeleteAsync("key", Never));
        Assert.Contains(words, failure.Message, StringComparison.Ordinal);
        Assert.DoesNotContain(Secret, $"{failure}", StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_upload_outlasts_throttling_and_carries_its_checksum()
    {
        using var store = OpenStub();
        var upload = store.PutAsync("key", 1, next => new MemoryStream([7]).ReadExactlyAsync(next), Never);
        for (var count = 0; count < 4; count++)
            await RespondAsync(503, "ServerBusy");
        var call = await NextAsync();
#pragma warning disable CA5351 // Azure defines this checksum.
        Assert.Equal(Convert.ToBase64String(MD5.HashData([7])), call.Request.Headers["Content-MD5"]);
#pragma warning restore CA5351
        Assert.Equal(7, call.Request.InputStream.ReadByte());
        call.Response.StatusCode = 201;
        call.Response.Close();
        await upload;
    }

    [Fact]
    public async Task A_read_is_retried_when_its_response_is_lost_or_stalls()
    {
        using var store = OpenStub();
        var bytes = new byte[2];
        var read = store.ReadAsync("key", 4, bytes, Never);
        await NextAsync();
        foreach (var position in (int[])[4, 5])
        {
            var call = await NextAsync();
            Assert.Equal($"bytes={position}-5", call.Request.Headers["x-ms-range"]);
            (call.Response.StatusCode, call.Response.ContentLength64) = (206, 6 - position);
            call.Response.Headers["Content-Range"] = $"bytes {position}-5/6";
            call.Response.Headers["ETag"] = "\"1\"";
            await call.Response.OutputStream.WriteAsync(new[] { (byte)position });
        }

        Assert.Equal(2, await read);
        Assert.Equal([4, 5], bytes);
    }

    [Theory]
    [InlineData(404, "ContainerNotFound", typeof(IOException))]
    [InlineData(403, "AuthorizationPermissionMismatch", typeof(IOException))]
    [InlineData(409, "BlobArchived", typeof(ArchivedObjectException))]
    [InlineData(409, "BlobBeingRehydrated", typeof(ArchivedObjectException))]
    public async Task Only_a_missing_blob_counts_as_missing(int status, string code, Type expected)
    {
        using var store = OpenStub();
        Func<Task>[] calls = [() => store.ReadAsync("key", 0, new byte[1], Never), () => store.DeleteAsync("key", Never)];
        foreach (var call in calls)
        {
            var failure = Assert.ThrowsAsync(expected, call);
            await RespondAsync(status, code);
            Assert.Contains(code, (await failure).Message, StringComparison.Ordinal);
            Assert.DoesNotContain(Secret, (await failure).Message, StringComparison.Ordinal);
        }
    }

    [Theory]
    [InlineData("<html>Sign in to this network<br></html>")]
    [InlineData("<html></html>")]
    public async Task A_page_of_a_proxy_is_no_empty_listing(string page)
    {
        using var store = OpenStub();
        var listing = store.ListAsync("", Never).ToListAsync().AsTask();
        (await NextAsync()).Response.Close(Encoding.UTF8.GetBytes(page), willBlock: true);
        await Assert.ThrowsAsync<IOException>(() => listing);
    }

    [Fact]
    public async Task A_listing_reports_archived_objects()
    {
        using var store = OpenStub();
        var listing = store.ListAsync("", Never).SingleAsync().AsTask();
        string[] tiers = ["Hot", "Cool", "Cold", "Archive"];
        var blobs = tiers.Select(tier =>
            $"<Blob><Name>{tier}</Name><Properties><Content-Length>1</Content-Length><AccessTier>{tier}</AccessTier></Properties></Blob>"
        );
        var page = $"<EnumerationResults><Blobs>{string.Concat(blobs)}</Blobs><NextMarker/></EnumerationResults>";
        (await NextAsync()).Response.Close(Encoding.UTF8.GetBytes(page), willBlock: true);
        Assert.Equal([false, false, false, true], (await listing).Select(one => one.IsArchived));
    }

    internal static AzureStore Open(string connectionString) =>
        new(new(AzuriteProcess.Account, AzuriteProcess.Container), name =>
            name == "AZURE_STORAGE_CONNECTION_STRING" ? connectionString : null
        );

    private AzureStore OpenStub() => Open($"AccountName={AzuriteProcess.Account};AccountKey=AAAA;BlobEndpoint={_url}\n");

    private Task<HttpListenerContext> NextAsync() => _server.GetContextAsync().WaitAsync(Wait.DefaultTimeout);

    private async Task RespondAsync(int status, string code)
    {
        var response = (await NextAsync()).Response;
        (response.StatusCode, response.ContentType) = (status, "application/xml");
        response.Headers["x-ms-error-code"] = code;
        response.Close(Encoding.UTF8.GetBytes($"<Error><Code>{code}</Code><Message>{Secret}</Message></Error>"), willBlock: true);
    }
}
