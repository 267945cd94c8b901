namespace LogCluster.Storage.Objects;

/// <summary>
/// A store of write-once objects with range reads. The simulator injects object store faults through this interface. Every failure is an
/// <see cref="IOException"/> whose message contains no secrets. Calls may hang, so callers must set a timeout through the token. A failed
/// or cancelled change may still take effect later. Thread-safe.
/// </summary>
public interface IObjectStore : IDisposable
{
    /// <summary>Uploads an object. Completes when it is durable and the store has verified its checksum.</summary>
    /// <param name="content">Fills a buffer with the next bytes of the object. Each byte is requested once, in order.</param>
    Task PutAsync(string key, long lengthBytes, Func<Memory<byte>, ValueTask> content, CancellationToken cancellation);

    /// <summary>
    /// Fills <paramref name="destination"/> from a position on, and returns the number of bytes, which is smaller only at the end of the
    /// object. Throws <see cref="FileNotFoundException"/> if there is no such object, and <see cref="ArchivedObjectException"/>.
    /// </summary>
    Task<int> ReadAsync(string key, long position, Memory<byte> destination, CancellationToken cancellation);

    /// <summary>
    /// Lists the objects directly below a prefix, in any order. The prefix must be empty or end with a slash. Directory names end with a
    /// slash. The result arrives in pages, so that a caller can limit the time per page instead of the time of the whole listing.
    /// </summary>
    IAsyncEnumerable<List<ListedObject>> ListAsync(string prefix, CancellationToken cancellation);

    /// <summary>Deletes an object, if it exists.</summary>
    Task DeleteAsync(string key, CancellationToken cancellation);

    /// <summary>
    /// Deletes the parts of this key's incomplete uploads, unless the store expires them itself. Listings do not show them, but they incur
    /// storage costs.
    /// </summary>
    Task AbortPutsAsync(string key, CancellationToken cancellation);
}

/// <summary>An entry of a listing. The name is relative to the listed prefix, and a directory has the length 0.</summary>
/// <param name="IsArchived">The object is in a storage class that does not serve reads, such as S3 Glacier Deep Archive.</param>
public readonly record struct ListedObject(string Name, long LengthBytes, bool IsArchived = false);

/// <summary>Thrown for an object that a lifecycle rule has archived. It is unreadable until an operator restores it in the store.</summary>
public sealed class ArchivedObjectException(string message, Exception? cause = null) : IOException(message, cause);
