using System.Text.Json;

namespace LogCluster.Protocol.Amqp;

/// <summary>
/// Rejects a client request with an AMQP 0-9-1 reply code. Section 4.8 defines whether it closes the channel or the connection.
/// </summary>
internal sealed class AmqpException(ReplyCode code, string reason) : Exception(reason)
{
    public ReplyCode Code => code;

    /// <summary>The id of the protocol method that caused the error; 0 if unknown.</summary>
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
