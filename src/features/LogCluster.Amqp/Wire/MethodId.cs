using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp.Wire;

/// <summary>The method ids of AMQP 0-9-1 and RabbitMQ's extensions. As on the wire, the upper 16 bits contain the class id.</summary>
internal enum MethodId
{
    None = 0,
    ConnectionStart = (10 << 16) | 10,
    ConnectionStartOk,
    ConnectionTune = (10 << 16) | 30,
    ConnectionTuneOk,
    ConnectionOpen = (10 << 16) | 40,
    ConnectionOpenOk,
    ConnectionClose = (10 << 16) | 50,
    ConnectionCloseOk,
    ConnectionBlocked = (10 << 16) | 60,
    ConnectionUnblocked,
    ConnectionUpdateSecret = (10 << 16) | 70,
    ConnectionUpdateSecretOk,
    ChannelOpen = (20 << 16) | 10,
    ChannelOpenOk,
    ChannelFlow = (20 << 16) | 20,
    ChannelFlowOk,
    ChannelClose = (20 << 16) | 40,
    ChannelCloseOk,
    AccessRequest = (30 << 16) | 10,
    AccessRequestOk,
    ExchangeDeclare = (40 << 16) | 10,
    ExchangeDeclareOk,
    ExchangeDelete = (40 << 16) | 20,
    ExchangeDeleteOk,
    ExchangeBind = (40 << 16) | 30,
    ExchangeBindOk,
    ExchangeUnbind = (40 << 16) | 40,
    ExchangeUnbindOk = (40 << 16) | 51,
    QueueDeclare = (50 << 16) | 10,
    QueueDeclareOk,
    QueueBind = (50 << 16) | 20,
    QueueBindOk,
    QueuePurge = (50 << 16) | 30,
    QueuePurgeOk,
    QueueDelete = (50 << 16) | 40,
    QueueDeleteOk,
    QueueUnbind = (50 << 16) | 50,
    QueueUnbindOk,
    BasicQos = (60 << 16) | 10,
    BasicQosOk,
    BasicConsume = (60 << 16) | 20,
    BasicConsumeOk,
    BasicCancel = (60 << 16) | 30,
    BasicCancelOk,
    BasicPublish = (60 << 16) | 40,
    BasicReturn = (60 << 16) | 50,
    BasicDeliver = (60 << 16) | 60,
    BasicGet = (60 << 16) | 70,
    BasicGetOk,
    BasicGetEmpty,
    BasicAck = (60 << 16) | 80,
    BasicReject = (60 << 16) | 90,
    BasicRecoverAsync = (60 << 16) | 100,
    BasicRecover = (60 << 16) | 110,
    BasicRecoverOk,
    BasicNack = (60 << 16) | 120,
    ConfirmSelect = (85 << 16) | 10,
    ConfirmSelectOk,
    TxSelect = (90 << 16) | 10,
    TxSelectOk,
    TxCommit = (90 << 16) | 20,
    TxCommitOk,
    TxRollback = (90 << 16) | 30,
    TxRollbackOk,
}

/// <summary>Attributes errors to the methods that caused them, because a close frame must name the method.</summary>
internal static class FailedMethods
{
    /// <summary>Awaits a service call, and attributes its error to a method.</summary>
    public static async Task CausedByAsync(this Task call, MethodId method)
    {
        try
        {
            await call;
        }
        catch (AmqpException e)
        {
            e.Method = method;
            throw;
        }
    }

    extension(AmqpException failure)
    {
        /// <summary>Whether the error closes the connection, rather than the channel (section 4.8).</summary>
        public bool ClosesConnection => failure.Code is ReplyCode.ConnectionForced or >= ReplyCode.FrameError;

        public MethodId Method
        {
            get => (MethodId)failure.Cause;
            set => failure.Cause = (int)value;
        }
    }
}
