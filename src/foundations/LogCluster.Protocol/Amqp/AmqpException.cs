using System.Text.Json;

namespace LogCluster.Protocol.Amqp;

/// <summary>Refuses a request of a client. Its code is that of AMQP 0-9-1, whose section 4.8 says what it closes.</summary>
internal sealed class AmqpException(ReplyCode code, string reason) : Exception(reason)
{
    public ReplyCode Code => code;

    /// <summary>The protocol's number for the kind of request that has caused it; 0 while that is not known.</summary>
    public int Cause { get; set; }

    public bool ClosesConnection => code is ReplyCode.ConnectionForced or >= ReplyCode.FrameError;

    /// <summary>The text for the client. It begins with the name of the code, such as NOT_FOUND, which frameworks look for.</summary>
    public string ReplyText => $"{JsonNamingPolicy.SnakeCaseUpper.ConvertName($"{code}")} - {Message}";

    public static AmqpException Precondition(string reason) => new(ReplyCode.PreconditionFailed, reason);
}

/// <summary>The reply codes of AMQP 0-9-1.</summary>
internal enum ReplyCode : short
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
