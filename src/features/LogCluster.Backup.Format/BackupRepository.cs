using LogCluster.Storage.Objects;

namespace LogCluster.Backup.Format;

/// <summary>
/// The object store location that contains the backups of any number of clusters. Keys are relative to it. A store failure or timeout
/// throws <see cref="IOException"/>, and a missing, archived or truncated object <see cref="InvalidDataException"/>.
/// </summary>
/// <param name="stop">Fails all object store calls when cancelled.</param>
public sealed class BackupRepository(BucketAddress address, IObjectStore store, TimeProvider time, CancellationToken stop)
{
    /// <summary>The timeout of one object store request, which transfers a few megabytes at most.</summary>
    public static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(30);

    /// <summary>Lists the non-empty backups in this repository, each with its newest restore point.</summary>
    public async Task<List<(BackupArchive Archive, RestorePointName Newest)>> FindBackupsAsync()
    {
        var found = new List<(BackupArchive, RestorePointName)>();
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

    /// <summary>Lists the names directly below a key prefix.</summary>
    public async Task<List<string>> ListAsync(string prefix) => (await ListObjectsAsync(prefix)).ConvertAll(one => one.Name);

    /// <summary>
    /// Lists the objects directly below a key prefix, including their sizes. A listing may have hundreds of thousands of names, so the
    /// timeout applies to each page.
    /// </summary>
    public async Task<List<ListedObject>> ListObjectsAsync(string prefix)
    {
        List<ListedObject> listed = [];
        using var deadline = new CancellationTokenSource(RequestTimeout, time);
        await CallAsync(deadline, async token =>
        {
            await foreach (var page in store.ListAsync(address.KeyPrefix + prefix, token))
            {
                listed.AddRange(page);
                deadline.CancelAfter(RequestTimeout);
            }
        });
        return listed;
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
        if (await ReadUpToAsync(key, position, destination) < destination.Length)
            throw Damaged(key);
    }

    /// <summary>Reads from an object until the buffer is full or the object ends. Returns the number of bytes read.</summary>
    public async Task<int> ReadUpToAsync(string key, long position, Memory<byte> destination)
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
        catch (ArchivedObjectException e)
        {
            throw new InvalidDataException($"{address}/{key} is archived, and must be restored in the object store", e);
        }

        return count;
    }

    public Task DeleteAsync(string key) => CallAsync(deadline => store.DeleteAsync(address.KeyPrefix + key, deadline));

    public override string ToString() => address.ToString();

    internal InvalidDataException Damaged(string key) => new($"{address}/{key} is damaged");

    private async Task CallAsync(Func<CancellationToken, Task> call)
    {
        using var deadline = new CancellationTokenSource(RequestTimeout, time);
        await CallAsync(deadline, call);
    }

    private async Task CallAsync(CancellationTokenSource deadline, Func<CancellationToken, Task> call)
    {
        using var stopping = stop.Register(deadline.Cancel);
        try
        {
            deadline.Token.ThrowIfCancellationRequested();
            await call(deadline.Token);
        }
        catch (OperationCanceledException e)
        {
            throw new IOException(stop.IsCancellationRequested ? "the process is stopping" : $"{address} does not respond", e);
        }
    }
}
