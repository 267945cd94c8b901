using System.Net;
using System.Text;
using System.Threading.Channels;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;

namespace LogCluster.Server.Tests.Metrics;

/// <summary>Receives metrics on loopback, by OTLP over HTTP or gRPC.</summary>
internal sealed class OtlpReceiver : IAsyncDisposable
{
    private const int GrpcPrefixBytes = 5;

    private readonly Channel<OtlpRequest> _requests = Channel.CreateUnbounded<OtlpRequest>();
    private readonly WebApplication _server;

    public OtlpReceiver(int port, bool isGrpc)
    {
        var builder = WebApplication.CreateEmptyBuilder(new());
        builder
            .WebHost.UseKestrelCore()
            .ConfigureKestrel(options =>
                options.Listen(IPAddress.Loopback, port, listen => listen.Protocols = isGrpc ? HttpProtocols.Http2 : HttpProtocols.Http1)
            );
        _server = builder.Build();
        _server.Run(async context =>
        {
            using var body = new MemoryStream();
            await context.Request.Body.CopyToAsync(body, context.RequestAborted);
            var message = new ProtobufField(body.ToArray()[(isGrpc ? GrpcPrefixBytes : 0)..]);
            _requests.Writer.TryWrite(new(context.Request.Path, context.Request.Headers.Authorization.ToString(), message));
            context.Response.ContentType = context.Request.ContentType;
            if (!isGrpc)
                return;
            await context.Response.Body.WriteAsync(new byte[GrpcPrefixBytes], context.RequestAborted);
            context.Response.AppendTrailer("grpc-status", "0");
        });
    }

    public Task StartAsync() => _server.StartAsync();

    public async Task<OtlpRequest> NextAsync(Func<OtlpRequest, bool> isWanted)
    {
        using var limit = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        return await _requests.Reader.ReadAllAsync(limit.Token).FirstAsync(isWanted, limit.Token);
    }

    public ValueTask DisposeAsync() => _server.DisposeAsync();
}

/// <summary>An ExportMetricsServiceRequest. The numbers are those of the fields in OTLP's metrics.proto.</summary>
internal sealed record OtlpRequest(string Path, string Authorization, ProtobufField Message)
{
    public const int Gauge = 5;
    public const int Sum = 7;
    public const int Histogram = 9;

    public IEnumerable<string> Resource => Message.All(1, 1, 1).Select(attribute => $"{attribute.One(1).Text}={attribute.One(2, 1).Text}");

    public ProtobufField? Metric(string name) => Message.All(1, 2, 2).FirstOrDefault(metric => metric.One(1).Text == name);
}

/// <summary>The bytes of a field of Protocol Buffers, which may be a message. A varint has eight bytes here.</summary>
internal sealed record ProtobufField(byte[] Bytes)
{
    public string Text => Encoding.UTF8.GetString(Bytes);

    public long Number => BitConverter.ToInt64(Bytes);

    public ProtobufField One(params int[] path) => All(path)[0];

    /// <summary>The fields at the end of a path of field numbers.</summary>
    public List<ProtobufField> All(params int[] path)
    {
        if (path.Length == 0)
            return [this];
        var found = new List<ProtobufField>();
        using var reader = new BinaryReader(new MemoryStream(Bytes));
        while (reader.BaseStream.Position < Bytes.Length)
        {
            var tag = reader.Read7BitEncodedInt();
            var value = (tag & 7) switch
            {
                0 => BitConverter.GetBytes(reader.Read7BitEncodedInt64()),
                1 => reader.ReadBytes(8),
                2 => reader.ReadBytes(reader.Read7BitEncodedInt()),
                _ => reader.ReadBytes(4),
            };
            if (tag >> 3 == path[0])
                found.AddRange(new ProtobufField(value).All(path[1..]));
        }

        return found;
    }
}
