using LogCluster.Storage.Objects;

namespace LogCluster.Backup.Runtime;

/// <summary>Caches one object store client per repository address. Only administrators can add addresses. Thread-safe.</summary>
/// <param name="stop">Fails all object store calls when cancelled.</param>
internal sealed class RepositoryCache(Func<BucketAddress, IObjectStore> connect, TimeProvider time, CancellationToken stop) : IDisposable
{
    private readonly Dictionary<BucketAddress, IObjectStore> _stores = [];

    /// <summary>Opens the repository at an address. Throws <see cref="PermanentFailureException"/> if the address is invalid.</summary>
    public BackupRepository At(string text)
    {
        var address = Parse(text);
        lock (_stores)
        {
            if (!_stores.TryGetValue(address, out var store))
                _stores[address] = store = connect(address);
            return new(address, store, time, stop);
        }
    }

    public void Dispose()
    {
        lock (_stores)
        {
            foreach (var store in _stores.Values)
                store.Dispose();
        }
    }

    private static BucketAddress Parse(string text)
    {
        try
        {
            return BucketAddress.Parse(text, "the backup address") switch
            {
                { Directory: null } bucket => bucket,
                { Directory: { } path } local when Path.IsPathRooted(path) => local with
                {
                    Directory = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path)),
                },
                _ => throw new PermanentFailureException("the backup directory requires an absolute path"),
            };
        }
        catch (FormatException e)
        {
            throw new PermanentFailureException(e.Message.TrimEnd('.'), e);
        }
    }
}
