using System.Text;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.Node.Settings;
using LogCluster.Storage.Objects;
using LogCluster.Tiering.Segments;

namespace LogCluster.Tiering.Objects;

/// <summary>
/// Uploads, reads and deletes segment objects in an <see cref="IObjectStore"/>, within the node's rate limits. A call times out after a
/// minute without progress. Throws <see cref="IOException"/> if the store fails, and <see cref="InvalidDataException"/> for a corrupt
/// object. Thread-safe. Disposing fails all calls.
/// </summary>
public sealed class Bucket(IObjectStore store, BucketSettings settings, LiveConfig config, TimeProvider time) : IDisposable
{
    internal static readonly TimeSpan StallMax = TimeSpan.FromMinutes(1);

    /// <summary>The timeout of a marker request. It is short, so that health checks report a hung store within seconds.</summary>
    private static readonly TimeSpan MarkerTimeout = TimeSpan.FromSeconds(10);

    /// <summary>
    /// The maximum size of a segment's indexes: six times the default limits of the offset index and the time index together.
    /// </summary>
    private const int IndexesBytesMax = 128 << 20;

    private readonly CancellationTokenSource _stop = new();
    private readonly Pacer _copying = new(() => config.Current.RemoteLogManagerCopyMaxBytesPerSecond, time);
    private readonly Pacer _reading = new(() => config.Current.RemoteLogManagerFetchMaxBytesPerSecond, time);

    public BucketSettings Settings => settings;

    public TieringMetrics? Metrics { get; set; }

    public SegmentKeys Keys => new(settings.KeyPrefix, config.Current.RemoteLogStorageCopyId);

    /// <summary>Uploads one object of a segment.</summary>
    /// <param name="content">A callback that fills the buffer with the next bytes.</param>
    public Task PutAsync(RemoteSegment segment, string ending, long lengthBytes, Action<Memory<byte>> content) =>
        CallAsync(BucketOperation.Copy, deadline => store.PutAsync(
                Keys.Of(segment, ending),
                lengthBytes,
                async next =>
                {
                    deadline.CancelAfter(Timeout.InfiniteTimeSpan);
                    await _copying.PayAsync(next.Length, deadline.Token);
                    deadline.CancelAfter(StallMax);
                    content(next);
                    Metrics?.OnTransferred(BucketOperation.Copy, next.Length);
                },
                deadline.Token
            ));

    public Task PutAsync(RemoteSegment segment, string ending, ReadOnlyMemory<byte> bytes) =>
        PutAsync(segment, ending, bytes.Length, next =>
        {
            bytes[..next.Length].CopyTo(next);
            bytes = bytes[next.Length..];
        });

    /// <summary>
    /// Verifies an upload by reading a small object back. Any web server may accept a PUT, and write-only credentials would make all
    /// uploaded data unreadable.
    /// </summary>
    public Task ConfirmAsync(RemoteSegment segment, string ending, byte[] expected) => CallAsync(BucketOperation.Copy, async deadline =>
        {
            var found = new byte[expected.Length];
            var count = await store.ReadAsync(Keys.Of(segment, ending), 0, found, deadline.Token);
            if (!found.AsSpan(0, count).SequenceEqual(expected))
                throw new IOException($"{settings} does not return the object that it has just accepted");
        });

    /// <summary>
    /// Deletes a segment's objects and incomplete multipart uploads, unless this cluster inherited the segment in a restore.
    /// </summary>
    public async Task DeleteAsync(RemoteSegment segment)
    {
        var keys = Keys;
        if (!keys.IsOwn(segment))
            return;

        // The only put that can have several parts.
        await CallAsync(BucketOperation.Delete, deadline => store.AbortPutsAsync(keys.Of(segment, SegmentKeys.Log), deadline.Token));
        foreach (var ending in new[] { SegmentKeys.Manifest, SegmentKeys.Indexes, SegmentKeys.Log })
            await CallAsync(BucketOperation.Delete, deadline => store.DeleteAsync(keys.Of(segment, ending), deadline.Token));
    }

    public Task PutMarkerAsync(string storeId)
    {
        ReadOnlyMemory<byte> rest = Encoding.UTF8.GetBytes(storeId);
        return CallAsync(
            BucketOperation.Copy,
            deadline => store.PutAsync(Keys.MarkerOf(storeId), rest.Length, Fill, deadline.Token),
            MarkerTimeout
        );

        ValueTask Fill(Memory<byte> next)
        {
            rest[..next.Length].CopyTo(next);
            rest = rest[next.Length..];
            return default;
        }
    }

    public Task DeleteMarkerAsync(string storeId) =>
        CallAsync(BucketOperation.Delete, deadline => store.DeleteAsync(Keys.MarkerOf(storeId), deadline.Token), MarkerTimeout);

    public async Task<bool> HasMarkerAsync(string storeId)
    {
        var found = new byte[Encoding.UTF8.GetByteCount(storeId)];
        return await TryReadStartAsync(Keys.MarkerOf(storeId), found) && Encoding.UTF8.GetString(found) == storeId;
    }

    /// <summary>Returns whether all three objects of a segment exist.</summary>
    public async Task<bool> HasAsync(RemoteSegment segment)
    {
        var first = new byte[1];
        return await TryReadStartAsync(Keys.Of(segment, SegmentKeys.Log), first)
            && await TryReadStartAsync(Keys.Of(segment, SegmentKeys.Indexes), first)
            && await TryReadStartAsync(Keys.Of(segment, SegmentKeys.Manifest), first);
    }

    /// <summary>Reads the first bytes of an object. Returns false, and counts no error, if the object does not exist.</summary>
    private async Task<bool> TryReadStartAsync(string key, byte[] destination)
    {
        var exists = true;
        await CallAsync(BucketOperation.Read, ReadStartAsync, MarkerTimeout);
        return exists;

        async Task ReadStartAsync(CancellationTokenSource deadline)
        {
            try
            {
                await store.ReadAsync(key, 0, destination, deadline.Token);
            }
            catch (FileNotFoundException)
            {
                exists = false;
            }
        }
    }

    /// <summary>Reads the manifest and the indexes of a segment, and checks them. The caller disposes the buffer.</summary>
    public async Task<(SegmentManifest Manifest, PooledBuffer Indexes)> ReadIndexesAsync(RemoteSegment segment)
    {
        using var text = new PooledBuffer(SegmentManifest.SizeBytesMax);
        var textBytes = await ReadAsync(segment, SegmentKeys.Manifest, 0, text.Memory);
        var manifest = SegmentManifest.Parse(text.Memory[..textBytes], segment);
        if (manifest.IndexesBytes > IndexesBytesMax)
            throw new InvalidDataException("its indexes are too large");
        var indexes = new PooledBuffer(manifest.IndexesBytes);
        try
        {
            await ReadExactlyAsync(segment, SegmentKeys.Indexes, 0, indexes.Memory);
            return segment.Checksum is { } known && known != Crc32C.Append(Crc32C.Compute(text.Span[..textBytes]), indexes.Span)
                ? throw new InvalidDataException("its manifest or its indexes are damaged")
                : (manifest, indexes);
        }
        catch
        {
            indexes.Dispose();
            throw;
        }
    }

    /// <summary>Fills the buffer from a byte position in the segment file, decompressing chunks if necessary.</summary>
    public async Task ReadLogAsync(RemoteSegment segment, SegmentManifest manifest, int position, Memory<byte> destination)
    {
        if (manifest.CompressedPositions is not { } positions)
        {
            await ReadExactlyAsync(segment, SegmentKeys.Log, position, destination);
            return;
        }

        using var plain = new PooledBuffer(Math.Min(manifest.ChunkSize, segment.SizeBytes) + 1);
        while (!destination.IsEmpty)
        {
            var (chunk, skipped) = Math.DivRem(position, manifest.ChunkSize);
            using var compressed = new PooledBuffer(positions[chunk + 1] - positions[chunk]);
            await ReadExactlyAsync(segment, SegmentKeys.Log, positions[chunk], compressed.Memory);
            var count = Math.Min(destination.Length, SegmentManifest.Decompress(compressed.Span, plain.Span) - skipped);
            if (count <= 0)
                throw new InvalidDataException("a compressed chunk is too short");
            plain.Memory.Slice(skipped, count).CopyTo(destination);
            destination = destination[count..];
            position += count;
        }
    }

    private async Task ReadExactlyAsync(RemoteSegment segment, string ending, long position, Memory<byte> destination)
    {
        if (!destination.IsEmpty && await ReadAsync(segment, ending, position, destination) < destination.Length)
            throw new InvalidDataException($"its {ending} object is too short");
    }

    private async Task<int> ReadAsync(RemoteSegment segment, string ending, long position, Memory<byte> destination)
    {
        var count = 0;
        await CallAsync(BucketOperation.Read, async deadline =>
        {
            count = await store.ReadAsync(Keys.Of(segment, ending), position, destination, deadline.Token);
            Metrics?.OnTransferred(BucketOperation.Read, count);
            await _reading.PayAsync(count, _stop.Token);
        });
        return count;
    }

    private async Task CallAsync(BucketOperation operation, Func<CancellationTokenSource, Task> call, TimeSpan? timeout = null)
    {
        using var deadline = new CancellationTokenSource(timeout ?? StallMax, time);
        using var stopping = _stop.Token.Register(deadline.Cancel);
        try
        {
            deadline.Token.ThrowIfCancellationRequested();
            await call(deadline);
        }
        catch (OperationCanceledException e) when (_stop.IsCancellationRequested)
        {
            throw new IOException("the node is stopping", e);
        }
        catch (OperationCanceledException e)
        {
            Metrics?.OnFailed(operation);
            throw new IOException($"{settings} has not responded for {(timeout ?? StallMax).TotalSeconds} seconds", e);
        }
        catch
        {
            Metrics?.OnFailed(operation);
            throw;
        }
    }

    public void Dispose() => _stop.Cancel();
}
