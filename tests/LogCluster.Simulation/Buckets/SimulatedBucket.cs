using LogCluster.Storage.Objects;

namespace LogCluster.Simulation.Buckets;

/// <summary>A bucket that all machines of a world share. Each call takes some milliseconds, and may fail or hang.</summary>
public sealed class SimulatedBucket
{
    private const int PartBytes = 700;

    public SortedDictionary<string, byte[]> Objects { get; } = new(StringComparer.Ordinal);

    /// <summary>The keys whose puts have begun, and were neither completed nor aborted.</summary>
    public SortedSet<string> UnfinishedPuts { get; } = new(StringComparer.Ordinal);

    /// <summary>Says how a call behaves, by its key and by whether it changes the bucket.</summary>
    public Func<string, bool, BucketFault> Faults { get; set; } = (_, _) => BucketFault.None;

    public int ReadCount { get; private set; }

    public int RunningCountMax { get; set; }

    private int RunningCount { get; set; }

    /// <summary>The client of one process.</summary>
    public IObjectStore Open(SimulatedNode machine) => new Client(this, machine.Time);

    private sealed class Client(SimulatedBucket bucket, TimeProvider time) : IObjectStore
    {
        public Task PutAsync(string key, long lengthBytes, Func<Memory<byte>, ValueTask> content, CancellationToken cancellation) =>
            CallAsync(
                key,
                isChange: true,
                async () =>
                {
                    var bytes = new byte[lengthBytes];
                    if (lengthBytes > PartBytes && key.EndsWith(".log", StringComparison.Ordinal))
                        bucket.UnfinishedPuts.Add(key);
                    for (var at = 0; at < bytes.Length; at += PartBytes)
                    {
                        await content(bytes.AsMemory(at, Math.Min(PartBytes, bytes.Length - at)));
                        await Task.Delay(TimeSpan.FromMilliseconds(2), time, cancellation);
                    }

                    if (!bucket.Objects.TryAdd(key, bytes))
                        throw new SimulationException($"{key} was overwritten");
                    bucket.UnfinishedPuts.Remove(key);
                },
                cancellation
            );

        public async Task<int> ReadAsync(string key, long position, Memory<byte> destination, CancellationToken cancellation)
        {
            var count = 0;
            bucket.ReadCount++;
            await CallAsync(
                key,
                isChange: false,
                () =>
                {
                    var bytes = bucket.Objects.GetValueOrDefault(key) ?? throw new FileNotFoundException($"{key} does not exist");
                    var rest = bytes.AsSpan((int)Math.Min(position, bytes.Length));
                    count = Math.Min(rest.Length, destination.Length);
                    rest[..count].CopyTo(destination.Span);
                    return Task.CompletedTask;
                },
                cancellation
            );
            return count;
        }

        public Task DeleteAsync(string key, CancellationToken cancellation) =>
            CallAsync(key, isChange: true, () => Task.FromResult(bucket.Objects.Remove(key)), cancellation);

        public Task AbortPutsAsync(string key, CancellationToken cancellation) =>
            CallAsync(key, isChange: true, () => Task.FromResult(bucket.UnfinishedPuts.Remove(key)), cancellation);

        private async Task CallAsync(string key, bool isChange, Func<Task> effect, CancellationToken cancellation)
        {
            var fault = bucket.Faults(key, isChange);
            var delay = fault switch
            {
                BucketFault.Hangs => Timeout.InfiniteTimeSpan,
                BucketFault.IsSlow => TimeSpan.FromSeconds(8),
                _ => TimeSpan.FromMilliseconds(5),
            };
            bucket.RunningCountMax = Math.Max(bucket.RunningCountMax, ++bucket.RunningCount);
            try
            {
                await Task.Delay(delay, time, cancellation);
                if (fault != BucketFault.Refuses)
                    await effect();
            }
            finally
            {
                bucket.RunningCount--;
            }

            if (fault is BucketFault.Refuses or BucketFault.LosesResponse)
                throw new IOException("the bucket answers SlowDown (503)");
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
}
