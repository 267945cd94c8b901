using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Wire;

namespace LogCluster.Simulation.RocketMq;

/// <summary>One Remoting connection. Calls throw <see cref="IOException"/> after a timeout, or when the connection has closed.</summary>
internal sealed class RocketMqClient : IDisposable
{
    public const int Port = 9876;

    private readonly IFrameChannel _channel;
    private readonly TimeProvider _time;
    private readonly AsyncLock _sending = new();
    private readonly Dictionary<int, TaskCompletionSource<Command?>> _calls = [];

    public RocketMqClient(IFrameChannel channel, TimeProvider time, string id = "client")
    {
        (_channel, _time, Id) = (channel, time, id);
        Closed = ReceiveAsync();
    }

    public static (string Key, string Value) Listener => ("rocketmq.listeners", $"PLAINTEXT://:{Port}");

    public string Id { get; }

    public Task Closed { get; }

    /// <summary>The id of the last request. A real client continues the sequence on its next connection.</summary>
    public int LastRequestId { get; set; }

    public TimeSpan Timeout { get; set; } = TimeSpan.FromSeconds(20);

    /// <summary>The language in the requests, which selects the node's <see cref="Dialect"/>.</summary>
    public string Language { get; set; } = "JAVA";

    public (string AccessKey, string Secret)? Credentials { get; set; }

    /// <summary>The requests that the node has sent.</summary>
    public List<Command> Pushed { get; } = [];

    /// <summary>Builds a request from fields in the form "name=value name=value".</summary>
    public static Command RequestOf(RequestCode code, string fields, string body = "")
    {
        var request = new Command(code) { Body = Encoding.UTF8.GetBytes(body) };
        foreach (var field in fields.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(field => field.Split('=', 2)))
            request[field[0]] = field[1];
        return request;
    }

    /// <summary>Builds a send with properties in the form "NAME=value NAME=value".</summary>
    public static Command SendOf(string topic, string body, string properties = "", int queue = 0) =>
        RequestOf(
            RequestCode.SendV2,
            $"a=producers b={topic} d=2 e={queue} f=0 g=1 i={properties.Replace('=', '\u0001').Replace(' ', '\u0002')}",
            body
        );

    public static List<Message> MessagesOf(Command response)
    {
        var messages = new List<Message>();
        for (var rest = response.Body; !rest.IsEmpty; rest = rest[BinaryPrimitives.ReadInt32BigEndian(rest.Span)..])
            messages.Add(MessageCodec.ReadStored(rest));
        return messages;
    }

    public static List<string> BodiesOf(Command response) =>
        MessagesOf(response).ConvertAll(message => Encoding.UTF8.GetString(message.Body.Span));

    public static JsonNode JsonOf(Command response) => JsonNode.Parse(Require(response).Body.Span)!;

    /// <summary>Returns a successful response, and throws <see cref="IOException"/> for any other.</summary>
    public static Command Require(Command response) =>
        response.Code == 0 ? response : throw new IOException($"{(ResponseCode)response.Code}: {response.Remark}");

    public Task<Command> CallAsync(RequestCode code, string fields, string body = "") => CallAsync(RequestOf(code, fields, body));

    /// <summary>Signs and sends a request. It retains an id that the request already has.</summary>
    public Task<Command> CallAsync(Command request)
    {
        request.Id = request.Id == 0 ? ++LastRequestId : request.Id;
        request.Language = Language;
        if (Credentials is var (accessKey, secret))
        {
            request["AccessKey"] = accessKey;
            var fields = string.Concat(request.Fields.OrderBy(field => field.Key, StringComparer.Ordinal).Select(field => field.Value));
            byte[] content = [.. Encoding.UTF8.GetBytes(fields), .. request.Body.Span];
            request["Signature"] = Convert.ToBase64String(
                CryptographicOperations.HmacData(HashAlgorithmName.SHA1, Encoding.UTF8.GetBytes(secret), content)
            );
        }

        return ExchangeAsync(request.Id, CommandCodec.Write(request));
    }

    /// <summary>Sends a literal JSON header, whose id must be 0.</summary>
    public Task<Command> CallRawAsync(string header, string body = "")
    {
        var frame = Frame.Begin();
        frame.WriteBytes(Encoding.UTF8.GetBytes(header));
        frame.WriteRaw(Encoding.UTF8.GetBytes(body));
        return ExchangeAsync(id: 0, frame);
    }

    public async Task<Command> SendAsync(string topic, string body, string properties = "", int queue = 0) =>
        Require(await CallAsync(SendOf(topic, body, properties, queue)));

    /// <summary>Pulls from queue 0 without a filter or a wait, unless the fields say otherwise.</summary>
    public Task<Command> PullAsync(string group, string topic, long offset, string fields = "") =>
        CallAsync(
            RequestCode.Pull,
            $"consumerGroup={group} topic={topic} queueId=0 queueOffset={offset} maxMsgNums=32 sysFlag=6 suspendTimeoutMillis=0 {fields}"
        );

    /// <summary>Registers the producer group "producers", and a consumer.</summary>
    public Task<Command> HeartbeatAsync(string group, string topic) =>
        CallAsync(
            RequestCode.Heartbeat,
            "",
            $$"""
            {"clientID":"{{Id}}","producerDataSet":[{"groupName":"producers"}],"consumerDataSet":[
             {"groupName":"{{group}}","messageModel":"CLUSTERING","subscriptionDataSet":[{"topic":"{{topic}}","subString":"*"}]}]}
            """
        );

    /// <summary>Registers a push consumer, or another type of consumer, with a filter.</summary>
    public async Task SubscribeAsync(string group, string topic, string filter = "*", string settings = "'consumeType':'CONSUME_PASSIVELY'")
    {
        var (type, consumer) = (filter.Contains('>') ? "SQL92" : "TAG", $"'groupName':'{group}',{settings}");
        var subscription = $"'topic':'{topic}','expressionType':'{type}','subString':'{filter}'";
        var body = $$"""{'clientID':'{{Id}}','consumerDataSet':[{ {{consumer}},'subscriptionDataSet':[{ {{subscription}} }]}]}""";
        Require(await CallAsync(RequestCode.Heartbeat, "", body.Replace('\'', '"')));
    }

    public async Task<List<string>> MembersAsync(string group) =>
        [
            .. JsonOf(await CallAsync(RequestCode.GetConsumerList, $"consumerGroup={group}"))["consumerIdList"]!
                .AsArray()
                .Select(id => $"{id}"),
        ];

    public Command LockRequestOf(RequestCode code, string group, string topic) =>
        RequestOf(code, "", $$"""{"clientId":"{{Id}}","consumerGroup":"{{group}}","mqSet":[{"topic":"{{topic}}","queueId":0}]}""");

    public async Task<bool> TryLockAsync(string group, string topic) =>
        JsonOf(await CallAsync(LockRequestOf(RequestCode.LockQueues, group, topic)))["lockOKMQSet"]!.AsArray().Count > 0;

    public async Task CommitAsync(string group, string topic, long offset) =>
        Require(await CallAsync(RequestCode.CommitOffset, $"consumerGroup={group} topic={topic} queueId=0 commitOffset={offset}"));

    /// <summary>Returns the committed offset of queue 0; -1 for none.</summary>
    public async Task<long> CommittedAsync(string group, string topic) =>
        (await CallAsync(RequestCode.QueryOffset, $"consumerGroup={group} topic={topic} queueId=0 setZeroIfNotFound=false")).Long(
            "offset",
            fallback: -1
        );

    /// <summary>Ends the transaction of a send response or a check-back. Like Java 4, Go and C++, it names no topic.</summary>
    public Task<Command> EndAsync(Command half, bool commits)
    {
        var (handle, token) = half.IsResponse
            ? (half["queueOffset"], Convert.ToInt64(half["msgId"][16..], 16))
            : (half["tranStateTableOffset"], half.Long("commitLogOffset"));
        return CallAsync(
            RequestCode.EndTransaction,
            $"producerGroup=producers tranStateTableOffset={handle} commitLogOffset={token} commitOrRollback={(commits ? 8 : 12)}"
        );
    }

    public void Dispose() => _channel.Dispose();

    private async Task<Command> ExchangeAsync(int id, WireWriter frame)
    {
        var response = _calls[id] = new(TaskCreationOptions.RunContinuationsAsynchronously);
        using var timer = _time.CreateTimer(_ => response.TrySetResult(null), null, Timeout, System.Threading.Timeout.InfiniteTimeSpan);
        using (await _sending.AcquireAsync())
            await _channel.SendAsync(frame);
        return await response.Task ?? throw new IOException("The node has not responded.");
    }

    private async Task ReceiveAsync()
    {
        try
        {
            while (await _channel.ReceiveAsync() is { } received)
            {
                using var frame = received;
                var command = CommandCodec.Read(frame.Span.ToArray());
                if (!command.IsResponse)
                    Pushed.Add(command);
                else if (_calls.Remove(command.Id, out var call))
                    call.TrySetResult(command);
            }
        }
        catch (IOException)
        {
            // The open calls fail below.
        }

        foreach (var call in _calls.Values)
            call.TrySetResult(null);
    }
}
