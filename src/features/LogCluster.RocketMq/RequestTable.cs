using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq;

/// <summary>Maps request codes to their handlers. Add all rows before the first request; afterwards it is thread-safe.</summary>
internal sealed class RequestTable
{
    private static readonly RequestHandler Unsupported = new("RocketMQ request", request =>
        throw RemotingException.Unsupported($"{FeatureOf(request.Command.Code)} (request code {request.Command.Code})")
    );

    private readonly Dictionary<RequestCode, RequestHandler> _handlers = [];

    public RequestHandler this[RequestCode code] => _handlers.GetValueOrDefault(code, Unsupported);

    public void Add(Func<Request, Task<Command>> handle, params IEnumerable<RequestCode> codes)
    {
        foreach (var code in codes)
            _handlers.Add(code, new($"RocketMQ {code}", handle));
    }

    public void Add(Func<Request, Command> handle, RequestCode code) => Add(request => Task.FromResult(handle(request)), code);

    private static string FeatureOf(int code) =>
        code switch
        {
            >= 200_070 and < 200_100 => "lite topics",
            (>= 400 and <= 402) or (>= 200_050 and < 200_200) => "pop consumption and broker-side queue assignment",
            370 => "message recall",
            513 => "static topics",
            301 or 302 => "filter classes",
            100 or 101 or 219 => "the name server's key-value settings; ordered messages do not require them",
            25 or 205 or 318 or 327 => "changing brokers through this protocol; use logctl",
            (>= 50 and <= 54) or (>= 3_001 and <= 3_010) => "managing users and ACLs through this protocol; use logctl",
            103 or 104 or 322 or (>= 901 and <= 1_013) => "RocketMQ brokers or controllers in its cluster",
            _ => "this request",
        };
}

/// <summary>Authorizes and serves one kind of request. It throws <see cref="RemotingException"/> to respond with an error.</summary>
/// <param name="Name">The name in the audit log.</param>
internal sealed record RequestHandler(string Name, Func<Request, Task<Command>> HandleAsync);
