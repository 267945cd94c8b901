using LogCluster.Core.Buffers;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Format;

/// <summary>
/// Downloads the extents of one topic within a memory budget. Neighbouring extents of a pack share one range read, and several reads run
/// concurrently to hide the store's latency.
/// </summary>
public sealed class ExtentReader(BackupArchive archive, Uuid topicId, MemoryBudget budget)
{
    private const int ReadAheadBytesMax = 48 << 20;

    private static int ReadsAtOnce => Knob.Of(32);

    /// <summary>The largest gap within one range read. Downloading these unneeded bytes is cheaper than another request.</summary>
    private static int GapBytesMax => Knob.Of(256 << 10);

    /// <summary>Whether to stop starting reads. Once set, the stream ends after the in-flight reads complete.</summary>
    public bool IsDraining { get; set; }

    /// <summary>
    /// Streams extents in order. An extent's bytes are valid only until the enumerator advances. Throws <see cref="IOException"/>.
    /// </summary>
    /// <param name="heldBytes">The bytes that the caller already holds from the budget.</param>
    public async IAsyncEnumerable<LoadedExtent> ReadAsync(IEnumerable<Extent> extents, long heldBytes = 0)
    {
        var wanted = new Queue<List<Extent>>(Coalesce(extents));
        var loading = new Queue<(PooledBuffer Buffer, Task<List<LoadedExtent>> Done)>();
        try
        {
            while (wanted.Count + loading.Count > 0)
            {
                // Read-ahead uses only memory that is free now, so two readers cannot deadlock.
                while (loading.Count < ReadsAtOnce && wanted.TryPeek(out var range))
                {
                    var length = EndOf(range[^1]) - range[0].Position;
                    if (loading.Count == 0)
                        await budget.AcquireAsync(length, heldBytes, CancellationToken.None);
                    else if (
                        length > Math.Min(budget.FreeBytes, ReadAheadBytesMax - loading.Sum(one => one.Buffer.Length))
                        || !budget.TryAcquire(length)
                    )
                        break;
                    var buffer = new PooledBuffer(length, budget);
                    loading.Enqueue((buffer, LoadAsync(wanted.Dequeue(), buffer.Memory)));
                }

                foreach (var loaded in await loading.Peek().Done)
                    yield return loaded;
                loading.Dequeue().Buffer.Dispose();
                if (IsDraining)
                    wanted.Clear();
            }
        }
        finally
        {
            foreach (var (buffer, done) in loading)
            {
                await ((Task)done).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
                buffer.Dispose();
            }
        }
    }

    internal static int EndOf(Extent extent) => extent.Position + extent.LengthBytes;

    private static List<List<Extent>> Coalesce(IEnumerable<Extent> extents)
    {
        var ranges = new List<List<Extent>>();
        foreach (var extent in extents)
        {
            if (ranges is [.., [.., var last]] && last.Pack == extent.Pack && (uint)(extent.Position - EndOf(last)) <= GapBytesMax)
                ranges[^1].Add(extent);
            else
                ranges.Add([extent]);
        }

        return ranges;
    }

    private async Task<List<LoadedExtent>> LoadAsync(List<Extent> range, Memory<byte> buffer)
    {
        var (key, start, count) = (archive.KeyOf(topicId, range[0].Pack), range[0].Position, 0);
        string? missing = null;
        try
        {
            count = buffer.IsEmpty ? 0 : await archive.Repository.ReadUpToAsync(key, start, buffer);
        }
        catch (InvalidDataException e)
        {
            missing = e.Message;
        }

        return range.ConvertAll(extent =>
        {
            var bytes = buffer.Slice(extent.Position - start, extent.LengthBytes);
            return bytes.IsEmpty || (EndOf(extent) - start <= count && Crc32C.Compute(bytes.Span) == (uint)extent.Checksum)
                ? new LoadedExtent(extent, bytes, null)
                : new(extent, default, missing ?? archive.Repository.Damaged(key).Message);
        });
    }
}

/// <summary>Identifies an extent within a backup.</summary>
public readonly record struct ExtentId(Uuid TopicId, string Pack, int Position)
{
    public static ExtentId Of(Uuid topicId, Extent extent) => new(topicId, extent.Pack, extent.Position);
}

/// <summary>One downloaded extent.</summary>
/// <param name="Damage">Names the missing or corrupt object; null if the batches match their checksum.</param>
public readonly record struct LoadedExtent(Extent Extent, Memory<byte> Batches, string? Damage);
