using LogCluster.S3;
using LogCluster.Storage.Objects;

namespace LogCluster.Server.Tests;

/// <summary>Lists a real bucket. S3 returns at most 1,000 names per request, and garbage collection must see all names.</summary>
[Trait("Category", "Slow")]
public sealed class S3ListingTests
{
    [MinioFact]
    public async Task A_listing_of_several_pages_contains_each_object_and_directory_once()
    {
        await using var minio = await MinioProcess.StartAsync();
        var address = new S3Address(MinioProcess.Bucket, new($"http://{minio.Address}"), "us-east-1", UsesPathStyle: true);
        using var store = new S3Store(address with { AccessKeyId = MinioProcess.KeyId, SecretAccessKey = MinioProcess.Secret });
        var objects = Enumerable.Range(0, 1_100).Select(number => new ListedObject($"pack-{number:D4}", 1)).ToList();
        var keys = objects.Select(one => $"topic/{one.Name}").Concat(["topic/sub/first", "topic/sub/second", "unrelated"]);
        await Parallel.ForEachAsync(keys, async (key, cancellation) => await store.PutAsync(key, 1, _ => default, cancellation));

        var pages = await store.ListAsync("topic/", CancellationToken.None).ToListAsync();

        Assert.Equal(2, pages.Count);
        Assert.Equal([.. objects, new("sub/", 0)], pages.SelectMany(page => page).OrderBy(one => one.Name, StringComparer.Ordinal));
    }
}
