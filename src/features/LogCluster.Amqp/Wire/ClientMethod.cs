using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;

namespace LogCluster.Amqp.Wire;

/// <summary>A decoded AMQP method received from a client. Each subtype declares the method's fields in wire order.</summary>
/// <param name="NoWait">Whether the client requests no response.</param>
internal record ClientMethod(bool NoWait = false)
{
    public MethodId Id { get; private set; }

    public ushort Channel { get; private set; }

    /// <summary>The estimated memory use of the decoded method.</summary>
    public int MemoryBytes { get; private set; }

    public MethodId ResponseId => Id == MethodId.ExchangeUnbind ? MethodId.ExchangeUnbindOk : Id + 1;

    /// <summary>
    /// Decodes a method from a frame payload. The result does not reference the payload's memory. Throws <see cref="AmqpException"/>.
    /// </summary>
    public static ClientMethod Read(ushort channel, ReadOnlyMemory<byte> payload)
    {
        var reader = new FieldReader(payload);
        var id = (MethodId)reader.Long();
        try
        {
            if (HasTicket(id))
                reader.Short();
            var method = ReadFields(id, ref reader);
            if (method is not null)
                reader.ExpectEnd();
            method ??= new();
            method.Id = id;
            method.Channel = channel;
            method.MemoryBytes = payload.Length + 128;
            return method;
        }
        catch (AmqpException e)
        {
            e.Method = id;
            throw;
        }
    }

    /// <summary>
    /// Returns whether a method begins with the reserved ticket field. Request method ids end in 0, and response ids end in 1.
    /// </summary>
    private static bool HasTicket(MethodId id) =>
        id is MethodId.BasicConsume or MethodId.BasicPublish or MethodId.BasicGet
        || (id is >= MethodId.ExchangeDeclare and <= MethodId.QueueUnbind && (ushort)id % 10 == 0);

    /// <summary>Decodes the fields of a method. Returns null if the broker ignores its fields.</summary>
    private static ClientMethod? ReadFields(MethodId id, ref FieldReader r) =>
        id switch
        {
            MethodId.ConnectionStartOk => new StartOk(r.Table(), r.Text(), r.LongBytes().ToArray(), r.Text()),
            MethodId.ConnectionTuneOk => new TuneOk(r.Short(), r.Long(), r.Short()),
            MethodId.ConnectionOpen => new OpenConnection(r.Text(), r.Text(), r.Bit()),
            MethodId.ConnectionUpdateSecret => new UpdateSecret(r.LongBytes().ToArray(), r.Text()),
            MethodId.ChannelFlow => new Flow(r.Bit()),
            MethodId.ExchangeDeclare => new DeclareExchange(r.Text(), r.Text(), r.Bit(), r.Bit(), r.Bit(), r.Bit(), r.Bit(), r.Table()),
            MethodId.ExchangeDelete => new DeleteExchange(r.Text(), r.Bit(), r.Bit()),
            MethodId.ExchangeBind or MethodId.ExchangeUnbind or MethodId.QueueBind => new Bind(
                r.Text(),
                r.Text(),
                r.Text(),
                r.Bit(),
                r.Table()
            ),
            MethodId.QueueUnbind => new Bind(r.Text(), r.Text(), r.Text(), NoWait: false, r.Table()),
            MethodId.QueueDeclare => new DeclareQueue(r.Text(), r.Bit(), r.Bit(), r.Bit(), r.Bit(), r.Bit(), r.Table()),
            MethodId.QueuePurge => new PurgeQueue(r.Text(), r.Bit()),
            MethodId.QueueDelete => new DeleteQueue(r.Text(), r.Bit(), r.Bit(), r.Bit()),
            MethodId.BasicQos => new Qos(r.Long(), r.Short(), r.Bit()),
            MethodId.BasicConsume => new Consume(r.Text(), r.Text(), r.Bit(), r.Bit(), r.Bit(), r.Bit(), r.Table()),
            MethodId.BasicCancel => new Cancel(r.Text(), r.Bit()),
            MethodId.BasicPublish => new Publish(r.Text(), r.Text(), r.Bit(), r.Bit()),
            MethodId.BasicGet => new Get(r.Text(), r.Bit()),
            MethodId.BasicAck => new Settle(r.LongLong(), r.Bit(), Requeue: false),
            MethodId.BasicReject => new Settle(r.LongLong(), Multiple: false, r.Bit()),
            MethodId.BasicNack => new Settle(r.LongLong(), r.Bit(), r.Bit()),
            MethodId.BasicRecover or MethodId.BasicRecoverAsync => new Recover(r.Bit(), NoWait: id == MethodId.BasicRecoverAsync),
            MethodId.ConfirmSelect => new ClientMethod(r.Bit()),
            MethodId.TxSelect or MethodId.TxCommit or MethodId.TxRollback => new ClientMethod(),
            _ => null,
        };

    public sealed record StartOk(FieldTable Properties, string Mechanism, byte[] Response, string Locale) : ClientMethod;

    public sealed record TuneOk(ushort ChannelMax, uint FrameMax, ushort HeartbeatSeconds) : ClientMethod;

    public sealed record OpenConnection(string VirtualHost, string Capabilities, bool Insist) : ClientMethod;

    public sealed record UpdateSecret(byte[] Secret, string Reason) : ClientMethod;

    public sealed record Flow(bool Active) : ClientMethod;

    public sealed record DeclareExchange(
        string Name,
        string Type,
        bool Passive,
        bool Durable,
        bool AutoDelete,
        bool Internal,
        bool NoWait,
        FieldTable Arguments
    ) : ClientMethod(NoWait)
    {
        public ExchangeRequest Request => new(Name, Type, Durable, AutoDelete, Internal, Arguments) { Passive = Passive };
    }

    public sealed record DeleteExchange(string Name, bool IfUnused, bool NoWait) : ClientMethod(NoWait);

    /// <summary>Binds or unbinds a queue or an exchange.</summary>
    public sealed record Bind(string Target, string Source, string Key, bool NoWait, FieldTable Arguments) : ClientMethod(NoWait)
    {
        public bool IsToQueue => Id is MethodId.QueueBind or MethodId.QueueUnbind;

        public BindingRequest Request =>
            new(Source, Target, IsToQueue, Key, Arguments) { Unbinds = Id is MethodId.ExchangeUnbind or MethodId.QueueUnbind };
    }

    public sealed record DeclareQueue(
        string Name,
        bool Passive,
        bool Durable,
        bool Exclusive,
        bool AutoDelete,
        bool NoWait,
        FieldTable Arguments
    ) : ClientMethod(NoWait)
    {
        public QueueRequest Request => new(Name, Durable, Exclusive, AutoDelete, Arguments) { Passive = Passive };
    }

    public sealed record PurgeQueue(string Name, bool NoWait) : ClientMethod(NoWait);

    public sealed record DeleteQueue(string Name, bool IfUnused, bool IfEmpty, bool NoWait) : ClientMethod(NoWait);

    public sealed record Qos(uint PrefetchBytes, ushort PrefetchCount, bool Global) : ClientMethod;

    /// <summary>The basic.consume method, which starts a consumer.</summary>
    /// <param name="NoLocal">Ignored, as by RabbitMQ.</param>
    public sealed record Consume(string Queue, string Tag, bool NoLocal, bool NoAck, bool Exclusive, bool NoWait, FieldTable Arguments)
        : ClientMethod(NoWait);

    public sealed record Cancel(string Tag, bool NoWait) : ClientMethod(NoWait);

    public sealed record Publish(string Exchange, string Key, bool Mandatory, bool Immediate) : ClientMethod
    {
        /// <summary>The body size in bytes, as declared in the content header.</summary>
        public ulong BodyBytes { get; set; }

        /// <summary>The message, set when its content has arrived. An oversized body is omitted.</summary>
        public AmqpMessage Message { get; set; }
    }

    public sealed record Get(string Queue, bool NoAck) : ClientMethod;

    /// <summary>A method that settles deliveries: basic.ack, basic.nack or basic.reject.</summary>
    public sealed record Settle(ulong Tag, bool Multiple, bool Requeue) : ClientMethod;

    public sealed record Recover(bool Requeue, bool NoWait) : ClientMethod(NoWait);
}
