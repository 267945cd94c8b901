using System.Collections.Concurrent;
using System.Net;
using System.Text;
using System.Web;

namespace LogCluster.Interop.Tiering;

/// <summary>
/// A local stub for S3 and the AWS credential services. Each issued access key names its origin, and AssumeRole prefixes the key that
/// signed it, so the key of an S3 request shows the whole chain. Thread-safe.
/// </summary>
internal sealed class AwsStub : IDisposable
{
    public const string Token = "token-of-tests";

    private readonly HttpListener _listener = new();
    private readonly DateTimeOffset _expiration = DateTimeOffset.UtcNow.AddHours(6);
    private string _object = "";
    private bool _isUnread;

    public AwsStub()
    {
        _listener.Prefixes.Add($"{Address}/");
        _listener.Start();
        _ = ServeAsync();
    }

    public string Address { get; } = $"http://127.0.0.1:{Ports.Free()}";

    /// <summary>The access keys of the DELETE requests, each of which completes a node's access test.</summary>
    public ConcurrentQueue<string> Keys { get; } = new();

    /// <summary>Whether the first GET after each PUT gets no response.</summary>
    public bool LosesFirstRead { get; set; }

    private string Expiration => $"{_expiration:s}Z";

    public void Dispose() => _listener.Close();

    private async Task ServeAsync()
    {
        while (await _listener.GetContextAsync() is var call)
        {
            using var reader = new StreamReader(call.Request.InputStream);
            var text = Answer(call.Request, await reader.ReadToEndAsync());
            var isLost = LosesFirstRead && _isUnread && call.Request.HttpMethod == "GET";
            _isUnread = call.Request.HttpMethod == "PUT";
            if (isLost)
                continue;
            call.Response.StatusCode = text is null ? 403 : 200;
            text ??= "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>";
            call.Response.Close(Encoding.UTF8.GetBytes(text), willBlock: false);
        }
    }

    /// <summary>Returns the response body, or null to deny the request.</summary>
    private string? Answer(HttpListenerRequest request, string body)
    {
        var authorization = request.Headers["Authorization"] ?? "";
        var key = authorization.Split("Credential=")[^1].Split('/')[0];
        var form = HttpUtility.ParseQueryString(body);
        return request.Url!.AbsolutePath.Split('/', StringSplitOptions.RemoveEmptyEntries) switch
        {
            ["segments", ..] when key != "REVOKED" => Store(request.HttpMethod, key, body),
            [] when form["Action"] == "AssumeRole" && key != "" && (form["ExternalId"] == "tenant" || key == "INSTANCE") => Assumed(
                "AssumeRole",
                $"ROLE-{key}"
            ),
            [] when form["WebIdentityToken"] == Token => Assumed("AssumeRoleWithWebIdentity", "WEB"),
            ["container"] when authorization == Token => Issued("CONTAINER"),
            ["latest", "api", "token"] => Token,
            [.., "security-credentials"] => "nodes",
            [.., "security-credentials", "nodes"] when request.Headers["X-aws-ec2-metadata-token"] == Token => Issued("INSTANCE"),
            ["token"] => $$"""{"accessToken":"{{Token}}","expiresIn":28800,"refreshToken":"r","tokenType":"Bearer"}""",
            ["federation", "credentials"] when request.Headers["x-amz-sso_bearer_token"] == Token => $$"""
                { "roleCredentials": { "accessKeyId": "SSO", "secretAccessKey": "s", "sessionToken": "t",
                  "expiration": {{_expiration.ToUnixTimeMilliseconds()}} } }
                """,
            _ => null,
        };
    }

    private string Store(string method, string key, string body)
    {
        if (method == "PUT")
            _object = body;
        if (method == "DELETE")
            Keys.Enqueue(key);
        return method == "GET" ? _object : "";
    }

    private string Issued(string key) =>
        $$"""{"Code":"Success","AccessKeyId":"{{key}}","SecretAccessKey":"s","Token":"t","Expiration":"{{Expiration}}"}""";

    private string Assumed(string action, string key) =>
        $"""
            <{action}Response xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><{action}Result><Credentials>
            <AccessKeyId>{key}</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>
            <Expiration>{Expiration}</Expiration></Credentials></{action}Result></{action}Response>
            """;
}
