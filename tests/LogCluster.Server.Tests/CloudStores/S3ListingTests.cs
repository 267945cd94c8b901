using System.Net;
using System.Text;
using LogCluster.CloudStores;
using LogCluster.Storage.Objects;

namespace LogCluster.Server.Tests.CloudStores;

/// <summary>Lists buckets over HTTP. S3 returns at most 1,000 names per request, and garbage collection must see all names.</summary>
[Trait("Category", "Slow")]
public sealed class S3ListingTests
{
    [Theory]
    [InlineData("", 1)]
    [InlineData("<NextContinuationToken>same</NextContinuationToken>", 2)]
    public async Task A_truncated_listing_without_a_new_continuation_token_fails(string token, int requestCount)
    {
        var url = $"http://127.0.0.1:{Ports.Free()}/";
        using var server = new HttpListener { Prefixes = { url } };
        server.Start();
        using var store = Open(url);
        var page = Encoding.UTF8.GetBytes($"<ListBucketResult><IsTruncated>true</IsTruncated>{token}</ListBucketResult>");

        var listing = store.ListAsync("topic/", CancellationToken.None).ToListAsync().AsTask();
        for (var count = 0; count < requestCount; count++)
            (await server.GetContextAsync().WaitAsync(Wait.DefaultTimeout)).Response.Close(page, willBlock: true);

        var failure = await Assert.ThrowsAsync<IOException>(() => listing.WaitAsync(Wait.DefaultTimeout));
        Assert.Contains("continuation token", failure.Message, StringComparison.Ordinal);
    }

    internal static S3Store Open(string endpoint) =>
        new(
            new S3Address(MinioProcess.Bucket, new(endpoint), "us-east-1", UsesPathStyle: true)
            {
                AccessKeyId = MinioProcess.KeyId,
                SecretAccessKey = MinioProcess.Secret,
            }
        );
}
