using System.Net;
using System.Text;
using LogCluster.S3;
using LogCluster.Storage.Objects;

namespace LogCluster.Server.Tests;

/// <summary>Lists buckets over HTTP. S3 returns at most 1,000 names per request, and garbage collection must see all names.</summary>
[Trait("Category", "Slow")]
public sealed class S3ListingTests
{
    [MinioFact]
    public async Task A_listing_of_several_pages_contains_each_object_and_directory_once()
    {
        await using var minio = await MinioProcess.StartAsync();
        using var store = Open($"http://{minio.Address}/");
        var objects = Enumerable.Range(0, 1_100).Select(number => new ListedObject($"pack-{number:D4}", 1)).ToList();
        var keys = objects.Select(one => $"topic/{one.Name}").Concat(["topic/sub/first", "topic/sub/second", "unrelated"]);
        await Parallel.ForEachAsync(keys, async (key, cancellation) => await store.PutAsync(key, 1, _ => default, cancellation));

        var pages = await store.ListAsync("topic/", CancellationToken.None).ToListAsync();

        Assert.Equal(2, pages.Count);
        Assert.Equal([.. objects, new("sub/", 0)], pages.SelectMany(page => page).OrderBy(one => one.Name, StringComparer.Ordinal));
    }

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

    private static S3Store Open(string endpoint) =>
        new(
            new S3Address(MinioProcess.Bucket, new(endpoint), "us-east-1", UsesPathStyle: true)
            {
                AccessKeyId = MinioProcess.KeyId,
                SecretAccessKey = MinioProcess.Secret,
            }
        );
}
