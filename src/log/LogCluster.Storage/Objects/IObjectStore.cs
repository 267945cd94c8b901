namespace LogCluster.Storage.Objects;

/// <summary>
/// A bucket: objects that are written once and as a whole, and are read in ranges. It is the seam where the simulator injects the faults
/// of such a store. Every fault is an <see cref="IOException"/> whose message names no secret. A call may hang, so the caller limits its
/// time by the token. A change that has failed or was cancelled may still take effect, even later. Thread-safe.
/// </summary>
public interface IObjectStore : IDisposable
{
    /// <summary>Completes when the object is durable, and the store has confirmed its content by a checksum.</summary>
    /// <param name="content">Fills the buffer with the next bytes. It is called in order, and once for each byte.</param>
    Task PutAsync(string key, long lengthBytes, Func<Memory<byte>, ValueTask> content, CancellationToken cancellation);

    /// <summary>
    /// Fills <paramref name="destination"/> from a position on, and returns the number of bytes, which is smaller only at the end of the
    /// object. Throws <see cref="FileNotFoundException"/> if there is no such object.
    /// </summary>
    Task<int> ReadAsync(string key, long position, Memory<byte> destination, CancellationToken cancellation);

    /// <summary>
    /// The names directly below a prefix that is empty or ends with a slash, in any order. A directory ends with a slash.
    /// </summary>
    Task<List<string>> ListAsync(string prefix, CancellationToken cancellation);

    /// <summary>Deletes an object. It is no error if there is none.</summary>
    Task DeleteAsync(string key, CancellationToken cancellation);

    /// <summary>Removes what unfinished puts of this key have left. No listing shows those parts, but they cost money.</summary>
    Task AbortPutsAsync(string key, CancellationToken cancellation);
}

/// <summary>A bucket of S3, or of a store with the same API. A value that is null comes from the usual sources of AWS.</summary>
/// <param name="Endpoint">The address of another store than Amazon's.</param>
public sealed record S3Address(string Bucket, Uri? Endpoint, string? Region, bool UsesPathStyle)
{
    public string? AccessKeyId { get; init; }

    public string? SecretAccessKey { get; init; }

    public string? SessionToken { get; init; }

    /// <summary>Names no credentials.</summary>
    public override string ToString() => $"s3://{Bucket}";
}
