using System.Diagnostics;
using System.Runtime.InteropServices;
using LogCluster.Core.Waiting;
using LogCluster.Storage.Objects;

namespace LogCluster.CloudStores;

/// <summary>Opens the store for a cloud address, and defines the limits that all cloud stores share.</summary>
public static class CloudStore
{
    /// <summary>The part size of large uploads. S3 requires at least 5 MiB.</summary>
    internal const int PartBytes = 8 << 20;

    /// <summary>The number of attempts with a first-byte timeout. The last attempt has none, so that a slow store still works.</summary>
    internal const int TimedAttempts = 2;

    /// <summary>How long a response may be silent before the request is retried. A store normally responds within 200 ms.</summary>
    internal static readonly TimeSpan FirstByteTimeout = TimeSpan.FromSeconds(5);

    /// <summary>How long a throttled request is retried. It ends before the callers' timeouts, so that the error names the cause.</summary>
    internal static readonly TimeSpan ThrottlingTimeout = TimeSpan.FromSeconds(20);

    internal static readonly Backoff ThrottlingBackoff = Backoff.FromMs(200, 2_000);

    /// <summary>Creates a store, which resolves its credentials and connects at its first call.</summary>
    public static IObjectStore Open(CloudAddress address) =>
        address switch
        {
            S3Address bucket => new S3Store(bucket),
            AzureAddress container => new AzureStore(container, Environment.GetEnvironmentVariable),
            _ => throw new UnreachableException(),
        };

    internal static MemoryStream StreamOf(ReadOnlyMemory<byte> bytes) =>
        MemoryMarshal.TryGetArray(bytes, out var array)
            ? new(array.Array!, array.Offset, array.Count, writable: false)
            : new(bytes.ToArray());
}
