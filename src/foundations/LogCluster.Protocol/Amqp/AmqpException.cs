using System.Text.Json;

namespace LogCluster.Protocol.Amqp;

/// <summary>Thrown to reject an AMQP client request. Each protocol version translates the reason and decides what to close.</summary>
public sealed class AmqpException(ReplyCode code, string reason) : Exception(reason)
{
    public ReplyCode Code => code;

    /// <summary>The id of the protocol method that caused the error; 0 if unknown.</summary>
    public int Cause { get; set; }

    /// <summary>The AMQP 1.0 error condition, if the wire protocol has one that is more specific than the reason.</summary>
    public string? Condition { get; init; }

    /// <summary>The AMQP 1.0 field that the condition concerns, if clients look for it.</summary>
    public string? InvalidField { get; init; }

    /// <summary>The text for the client. It begins with the name of the code, such as NOT_FOUND, which frameworks look for.</summary>
    public string ReplyText => $"{JsonNamingPolicy.SnakeCaseUpper.ConvertName($"{code}")} - {Message}";

    public static AmqpException Precondition(string reason) => new(ReplyCode.PreconditionFailed, reason);
}

/// <summary>The reasons for rejecting a request. The numbers travel between nodes, and equal the reply codes of AMQP 0-9-1.</summary>
public enum ReplyCode : short
{
    None = 0,
    NoRoute = 312,
    ConnectionForced = 320,
    AccessRefused = 403,
    NotFound = 404,
    ResourceLocked = 405,
    PreconditionFailed = 406,
    FrameError = 501,
    SyntaxError = 502,
    CommandInvalid = 503,
    ChannelError = 504,
    UnexpectedFrame = 505,
    ResourceError = 506,
    NotAllowed = 530,
    NotImplemented = 540,
    InternalError = 541,
}
