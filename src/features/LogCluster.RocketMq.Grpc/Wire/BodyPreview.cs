using System.Buffers;
using System.IO.Pipelines;

namespace LogCluster.RocketMq.Grpc.Wire;

/// <summary>
/// Reads the start of a request body, and leaves it for the next reader. Kestrel opens its flow control windows by the examined bytes, so
/// the examined position must never move back. It must also stay before the end, or the next read would wait. Not thread-safe.
/// </summary>
internal sealed class BodyPreview(PipeReader body)
{
    private static readonly TimeSpan ReadTimeMax = TimeSpan.FromSeconds(30);

    private long _examinedBytes;

    /// <summary>Passes the first bytes of the body to a function, and returns its result.</summary>
    /// <exception cref="StatusException">The body is shorter, or arrives too slowly.</exception>
    public async ValueTask<T> PeekAsync<T>(int length, Func<ReadOnlySequence<byte>, T> inspect)
    {
        Timer? timeout = null;
        try
        {
            while (true)
            {
                var reading = body.ReadAsync(CancellationToken.None);
                if (!reading.IsCompleted)
                    timeout ??= new(_ => body.CancelPendingRead(), null, ReadTimeMax, Timeout.InfiniteTimeSpan);
                var read = await reading;
                var bytes = read.Buffer;
                if (bytes.Length >= length)
                {
                    var result = inspect(bytes.Slice(0, length));
                    body.AdvanceTo(bytes.Start, bytes.GetPosition(_examinedBytes));
                    return result;
                }

                _examinedBytes = bytes.Length;
                body.AdvanceTo(bytes.Start, bytes.End);
                if (read.IsCompleted || read.IsCanceled)
                    throw new StatusException(V2.Code.BadRequest, "The request is incomplete.");
            }
        }
        finally
        {
            if (timeout is not null)
                await timeout.DisposeAsync();
        }
    }
}
