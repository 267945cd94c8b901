using System.Text;
using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.LoadGenerator.Memory;

/// <summary>One connection that speaks for many clients. Thousands of stock clients would not fit beside the node.</summary>
internal sealed class CrowdClient(BrokerClient client) : IDisposable
{
    private static readonly TcpNetwork Network = new(new TcpNetworkOptions());
    private static readonly byte[] Values = new byte[100_000];

    /// <summary>Waits until the node listens.</summary>
    public static async Task<CrowdClient> ConnectAsync(int port)
    {
        for (var attempt = 0; ; attempt++)
        {
            try
            {
                return new(
                    await BrokerClient.ConnectAsync(Network, new("127.0.0.1", port), "crowd", TimeProvider.System, Wait.DefaultTimeout)
                );
            }
            catch (IOException) when (attempt < 600)
            {
                await Task.Delay(200);
            }
        }
    }

    /// <summary>The records and bytes of the response are not valid any more.</summary>
    public async Task<TResponse> CallAsync<TRequest, TResponse>(IRequest<TRequest, TResponse> request, short version)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        using var response = await client.SendAsync(request, version, Wait.LongTimeout);
        return response.Body;
    }

    /// <summary>Fills the batch with records of random keys, sends it to the first partition of the topic, and disposes it.</summary>
    public async Task<ErrorCode> ProduceAsync(
        string topic,
        RecordBatchBuilder batch,
        int recordCount,
        int valueBytes = 100,
        Func<RecordHeader[]>? headers = null,
        string? transactionalId = null
    )
    {
        using (batch)
        {
            var wallClockMs = TimeProvider.System.WallClockMs();
            for (var i = 0; i < recordCount; i++)
                batch.Append(
                    wallClockMs,
                    Encoding.ASCII.GetBytes($"key-{Random.Shared.Next(10_000)}"),
                    (ReadOnlySpan<byte>)Values.AsSpan(0, valueBytes),
                    headers?.Invoke() ?? []
                );
            var request = new ProduceRequest
            {
                Acks = -1,
                TimeoutMs = 60_000,
                TransactionalId = transactionalId,
                TopicData = [new() { Name = topic, PartitionData = [new() { Records = new(batch.Build().ToArray()) }] }],
            };
            return (await CallAsync(request, 12)).Responses[0].PartitionResponses[0].ErrorCode;
        }
    }

    public void Dispose() => client.Dispose();
}
