using LogCluster.Storage.Objects;

namespace LogCluster.Backup.Format;

/// <summary>
/// The address that holds the backups of any number of clusters. Keys are relative to it. A fault of the store, also a call that takes
/// too long, is an <see cref="IOException"/>. A missing or short object is an <see cref="InvalidDataException"/>.
/// </summary>
/// <param name="stop">Fails all calls.</param>
public sealed class BackupRepository(BucketAddress address, IObjectStore store, TimeProvider time, CancellationToken stop)
{
    /// <summary>One call moves some megabytes at most.</summary>
    public static readonly TimeSpan CallTimeMax = TimeSpan.FromSeconds(30);

    /// <summary>A listing takes a request for each thousand names.</summary>
    private static readonly TimeSpan ListTimeMax = TimeSpan.FromMinutes(5);

    /// <summary>The backups here that have a point, each with its newest one.</summary>
    public async Task<List<(BackupArchive Archive, PointName Newest)>> FindBackupsAsync()
    {
        var found = new List<(BackupArchive, PointName)>();
        foreach (
            var id in (await ListAsync(""))
                .Select(name => name.TrimEnd('/'))
                .Where(name => Uuid.TryParse(name, out _))
                .Order(StringComparer.Ordinal)
        )
        {
            var archive = new BackupArchive(this, id);
            if (await archive.ListPointsAsync() is [.., var newest])
                found.Add((archive, newest));
        }

        return found;
    }

    /// <param name="isLong">It may have hundreds of thousands of names.</param>
    public async Task<List<string>> ListAsync(string folder, bool isLong = false)
    {
        List<string> names = [];
        await CallAsync(
            async deadline => names = await store.ListAsync(address.KeyPrefix + folder, deadline),
            isLong ? ListTimeMax : CallTimeMax
        );
        return names;
    }

    public async Task PutAsync(string key, ReadOnlyMemory<byte> bytes)
    {
        try
        {
            await CallAsync(deadline => store.PutAsync(address.KeyPrefix + key, bytes.Length, FillAsync, deadline));
        }
        catch (IOException e) when (e.InnerException is not OperationCanceledException)
        {
            await CallAsync(deadline => store.AbortPutsAsync(address.KeyPrefix + key, deadline));
            throw;
        }

        ValueTask FillAsync(Memory<byte> next)
        {
            bytes[..next.Length].CopyTo(next);
            bytes = bytes[next.Length..];
            return default;
        }
    }

    public async Task ReadAsync(string key, long position, Memory<byte> destination)
    {
        var count = 0;
        try
        {
            await CallAsync(async deadline => count = await store.ReadAsync(address.KeyPrefix + key, position, destination, deadline));
        }
        catch (FileNotFoundException e)
        {
            throw new InvalidDataException($"{address}/{key} is missing", e);
        }

        if (count < destination.Length)
            throw Damaged(key);
    }

    public Task DeleteAsync(string key) => CallAsync(deadline => store.DeleteAsync(address.KeyPrefix + key, deadline));

    public override string ToString() => address.ToString();

    internal InvalidDataException Damaged(string key) => new($"{address}/{key} is damaged");

    private async Task CallAsync(Func<CancellationToken, Task> call, TimeSpan? limit = null)
    {
        using var deadline = new CancellationTokenSource(limit ?? CallTimeMax, time);
        using var stopping = stop.Register(deadline.Cancel);
        try
        {
            deadline.Token.ThrowIfCancellationRequested();
            await call(deadline.Token);
        }
        catch (OperationCanceledException e)
        {
            throw new IOException(stop.IsCancellationRequested ? "the program is stopping" : $"{address} does not answer", e);
        }
    }
}
