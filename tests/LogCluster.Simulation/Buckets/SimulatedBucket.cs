using System.Runtime.CompilerServices;
using LogCluster.Storage.Objects;

namespace LogCluster.Simulation.Buckets;

/// <summary>A bucket that all machines of a world share. Each call takes some milliseconds, and may fail or hang.</summary>
public sealed class SimulatedBucket(SimulatedWorld world)
{
    private const int PartBytes = 700;
    private const int NamesPerPage = 1_000;

    /// <summary>Longer than an election.</summary>
    private static readonly TimeSpan LongDelay = TimeSpan.FromSeconds(8);

    /// <summary>Runs what outlasts its caller. A world that needs none gets none.</summary>
    private SimulatedNode? _server;

    public SortedDictionary<string, byte[]> Objects { get; } = new(StringComparer.Ordinal);

    /// <summary>The marker objects of tiered storage. They outlive all topics, and brokers may rewrite them.</summary>
    public SortedDictionary<string, byte[]> Markers { get; } = new(StringComparer.Ordinal);

    /// <summary>The keys whose puts have begun, and were neither completed nor aborted.</summary>
    public SortedSet<string> UnfinishedPuts { get; } = new(StringComparer.Ordinal);

    /// <summary>The keys that a lifecycle rule has archived, each with whether listings show that.</summary>
    public Dictionary<string, bool> Archived { get; } = new(StringComparer.Ordinal);

    /// <summary>Says how a call behaves, by its key and by whether it changes the bucket.</summary>
    public Func<string, bool, BucketFault> Faults { get; set; } = (_, _) => BucketFault.None;

    /// <summary>The number of reads, without those of markers and the one-byte existence checks.</summary>
    public int ReadCount { get; private set; }

    public int RunningCountMax { get; set; }

    private int RunningCount { get; set; }

    /// <summary>The client of one process.</summary>
    public IObjectStore Open(SimulatedNode machine) => new Client(this, machine.Time);

    public static bool IsMarker(string key) => key.Contains("logcluster-store-", StringComparison.Ordinal);

    private SortedDictionary<string, byte[]> TableOf(string key) => IsMarker(key) ? Markers : Objects;

    private void RunLate(Action effect) => world.Schedule(LongDelay, (_server ??= world.AddNode("bucket")).Context, effect);

    private sealed class Client(SimulatedBucket bucket, TimeProvider time) : IObjectStore
    {
        public async Task PutAsync(string key, long lengthBytes, Func<Memory<byte>, ValueTask> content, CancellationToken cancellation)
        {
            var bytes = new byte[lengthBytes];
            if (lengthBytes > PartBytes && key.EndsWith(".log", StringComparison.Ordinal))
                bucket.UnfinishedPuts.Add(key);
            for (var at = 0; at < bytes.Length; at += PartBytes)
            {
                await content(bytes.AsMemory(at, Math.Min(PartBytes, bytes.Length - at)));
                await Task.Delay(TimeSpan.FromMilliseconds(2), time, cancellation);
            }

            await CallAsync(
                key,
                isChange: true,
                () =>
                {
                    if (IsMarker(key))
                        bucket.Markers[key] = bytes;
                    else if (!bucket.Objects.TryAdd(key, bytes))
                        throw new SimulationException($"{key} was overwritten");
                    bucket.UnfinishedPuts.Remove(key);
                },
                cancellation
            );
        }

        public async Task<int> ReadAsync(string key, long position, Memory<byte> destination, CancellationToken cancellation)
        {
            var count = 0;
            var isProbe = destination.Length == 1;
            bucket.ReadCount += IsMarker(key) || isProbe ? 0 : 1;
            await CallAsync(
                key,
                isChange: false,
                () =>
                {
                    var bytes = bucket.TableOf(key).GetValueOrDefault(key) ?? throw new FileNotFoundException($"{key} does not exist");
                    if (bucket.Archived.ContainsKey(key))
                        throw new ArchivedObjectException($"{key} is archived");
                    var rest = bytes.AsSpan((int)Math.Min(position, bytes.Length));
                    count = Math.Min(rest.Length, destination.Length);
                    rest[..count].CopyTo(destination.Span);
                },
                cancellation,
                isProbe
            );
            return count;
        }

        public async IAsyncEnumerable<List<ListedObject>> ListAsync(string prefix, [EnumeratorCancellation] CancellationToken cancellation)
        {
            var listed = new List<ListedObject>();
            var below =
                from key in bucket.Objects.Keys
                where key.StartsWith(prefix, StringComparison.Ordinal)
                let slash = key.IndexOf('/', prefix.Length)
                select slash < 0
                    ? new ListedObject(key[prefix.Length..], bucket.Objects[key].Length, bucket.Archived.GetValueOrDefault(key))
                    : new ListedObject(key[prefix.Length..(slash + 1)], 0);
            await CallAsync(prefix, isChange: false, () => listed.AddRange(below.Distinct()), cancellation);
            yield return [.. listed.Take(NamesPerPage)];
            foreach (var page in listed.Skip(NamesPerPage).Chunk(NamesPerPage))
            {
                await CallAsync(prefix, isChange: false, () => { }, cancellation);
                yield return [.. page];
            }
        }

        public Task DeleteAsync(string key, CancellationToken cancellation) =>
            CallAsync(key, isChange: true, () => bucket.TableOf(key).Remove(key), cancellation);

        public Task AbortPutsAsync(string key, CancellationToken cancellation) =>
            CallAsync(key, isChange: true, () => bucket.UnfinishedPuts.Remove(key), cancellation);

        private async Task CallAsync(string key, bool isChange, Action effect, CancellationToken cancellation, bool isProbe = false)
        {
            var fault = bucket.Faults(key, isChange);
            var delay = fault switch
            {
                BucketFault.Hangs => Timeout.InfiniteTimeSpan,
                BucketFault.IsSlow => LongDelay,
                _ => TimeSpan.FromMilliseconds(5),
            };
            var weight = IsMarker(key) || isProbe ? 0 : 1;
            bucket.RunningCount += weight;
            bucket.RunningCountMax = Math.Max(bucket.RunningCountMax, bucket.RunningCount);
            try
            {
                await Task.Delay(delay, time, cancellation);
                if (fault == BucketFault.TakesEffectLate && isChange)
                    bucket.RunLate(effect);
                else if (fault != BucketFault.Refuses)
                    effect();
            }
            finally
            {
                bucket.RunningCount -= weight;
            }

            if (fault is BucketFault.Refuses or BucketFault.LosesResponse or BucketFault.TakesEffectLate)
                throw new IOException("the bucket responded with SlowDown (503)");
        }

        public void Dispose() { }
    }
}

public enum BucketFault
{
    None,
    Refuses,

    /// <summary>The call takes effect, and then fails.</summary>
    LosesResponse,

    /// <summary>The call takes longer than an election.</summary>
    IsSlow,

    /// <summary>The call ends only when it is cancelled.</summary>
    Hangs,

    /// <summary>The call fails, and takes effect when an election could have passed, even if its caller has died.</summary>
    TakesEffectLate,
}
