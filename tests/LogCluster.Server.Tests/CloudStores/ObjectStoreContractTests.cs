using LogCluster.Storage.Disk;
using LogCluster.Storage.Objects;

namespace LogCluster.Server.Tests.CloudStores;

/// <summary>The contract of <see cref="IObjectStore"/>, on a directory, on MinIO and on Azurite.</summary>
[Trait("Category", "Slow")]
public sealed class ObjectStoreContractTests(ObjectStoreContractTests.Servers servers) : IClassFixture<ObjectStoreContractTests.Servers>
{
    private const int PartBytes = 8 << 20;

    private static readonly CancellationToken Never = CancellationToken.None;

    private readonly string _prefix = $"{Guid.NewGuid()}/";

    public static TheoryData<string> Kinds => ["directory", "s3", "azure"];

    [StoreTheory, MemberData(nameof(Kinds))]
    public async Task An_object_of_any_size_is_read_back_whole_and_by_ranges(string kind)
    {
        using var store = servers.Open(kind);
        var random = new Random(7);
        foreach (var length in (int[])[0, 1, 70_000, PartBytes, 2 * PartBytes + 1])
        {
            var (key, bytes) = ($"{_prefix}{length}", new byte[length]);
            random.NextBytes(bytes);
            await PutAsync(store, key, bytes);

            var inside = random.Next(length);
            (int Position, int Count)[] ranges = [(0, length + 1), (inside, 1), (inside, 100_000), (length, 5), (length + 9, 5)];
            foreach (var (position, count) in ranges)
            {
                var expected = bytes[Math.Min(position, length)..Math.Min(position + count, length)];
                var actual = await ReadAsync(store, key, position, count);
                Assert.True(expected.AsSpan().SequenceEqual(actual), $"{count} bytes at {position} of {length}");
            }
        }
    }

    [StoreTheory, MemberData(nameof(Kinds))]
    public async Task A_failed_upload_leaves_no_object_and_can_be_repeated(string kind)
    {
        using var store = servers.Open(kind);
        var (key, filledBytes) = ($"{_prefix}segment", 0);
        await PutAsync(store, $"{_prefix}other", [1]);

        await Assert.ThrowsAsync<InvalidDataException>(() => store.PutAsync(key, 3 * PartBytes, FailLateAsync, Never));
        await Assert.ThrowsAsync<FileNotFoundException>(() => ReadAsync(store, key, 0, 1));
        await store.AbortPutsAsync(key, Never);
        Assert.Equal([new ListedObject("other", 1)], await store.ListAsync(_prefix, Never).SingleAsync());

        await PutAsync(store, key, [2]);
        await store.AbortPutsAsync(key, Never);
        Assert.Equal([2], await ReadAsync(store, key, 0, 9));

        ValueTask FailLateAsync(Memory<byte> next) => (filledBytes += next.Length) > PartBytes ? throw new InvalidDataException() : default;
    }

    [StoreTheory, MemberData(nameof(Kinds))]
    public async Task Keys_with_special_characters_are_listed_read_and_deleted_unchanged(string kind)
    {
        using var store = servers.Open(kind);
        foreach (var name in (string[])["a b", "a+b", "a%20b", "a&b=c#d", "größe", "_-.Az"])
        {
            await PutAsync(store, _prefix + name, [3]);
            Assert.Equal([new ListedObject(name, 1)], await store.ListAsync(_prefix, Never).SingleAsync());
            Assert.Equal([3], await ReadAsync(store, _prefix + name, 0, 1));

            await store.DeleteAsync(_prefix + name, Never);
            await store.DeleteAsync(_prefix + name, Never);
            await Assert.ThrowsAsync<FileNotFoundException>(() => ReadAsync(store, _prefix + name, 0, 1));
        }
    }

    [StoreTheory, MemberData(nameof(Kinds))]
    public async Task A_listing_of_several_pages_contains_each_object_and_directory_once(string kind)
    {
        using var store = servers.Open(kind);
        var objects = Enumerable.Range(0, 1_100).Select(number => new ListedObject($"pack-{number:D4}", 1)).ToList();
        var keys = objects.Select(one => $"topic/{one.Name}").Concat(["topic/sub/first", "topic/sub/second", "unrelated"]);
        await Parallel.ForEachAsync(keys, async (key, _) => await PutAsync(store, _prefix + key, [0]));

        var pages = await store.ListAsync($"{_prefix}topic/", Never).ToListAsync();

        Assert.Equal(2, pages.Count);
        Assert.Equal([.. objects, new("sub/", 0)], pages.SelectMany(page => page).OrderBy(one => one.Name, StringComparer.Ordinal));
    }

    private static Task PutAsync(IObjectStore store, string key, byte[] bytes)
    {
        var content = new MemoryStream(bytes);
        return store.PutAsync(key, bytes.Length, next => content.ReadExactlyAsync(next), Never);
    }

    private static async Task<byte[]> ReadAsync(IObjectStore store, string key, long position, int count)
    {
        var buffer = new byte[count];
        return buffer[..await store.ReadAsync(key, position, buffer, Never)];
    }

    public sealed class Servers : IAsyncLifetime
    {
        private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("logcluster-bucket-");
        private MinioProcess? _minio;
        private AzuriteProcess? _azurite;

        public static string? Missing => MinioProcess.Missing ?? AzuriteProcess.Missing;

        public async Task InitializeAsync()
        {
            if (Missing is not null)
                return;
            _minio = await MinioProcess.StartAsync();
            _azurite = await AzuriteProcess.StartAsync();
        }

        public IObjectStore Open(string kind) =>
            kind switch
            {
                "s3" => S3ListingTests.Open($"http://{_minio!.Address}/"),
                "azure" => AzureStoreTests.Open(_azurite!.ConnectionString),
                _ => new DirectoryStore(PosixDisk.Instance, _directory.FullName),
            };

        public async Task DisposeAsync()
        {
            _azurite?.Dispose();
            await (_minio?.DisposeAsync() ?? default);
            _directory.Delete(recursive: true);
        }
    }

    [AttributeUsage(AttributeTargets.Method)]
    private sealed class StoreTheoryAttribute : TheoryAttribute
    {
        public StoreTheoryAttribute() => Skip = Servers.Missing;
    }
}
