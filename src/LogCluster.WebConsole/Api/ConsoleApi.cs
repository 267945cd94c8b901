using System.Text.Json.Serialization;
using LogCluster.Admin.Amqp;
using LogCluster.Core.Security;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>
/// All calls below <c>/api</c>. <c>make docs</c> writes openapi.json from them, and the front end takes its types from that.
/// </summary>
internal static class ConsoleApi
{
    public static void Map(WebApplication app, SessionTable sessions)
    {
        var api = app.MapGroup("/api").WithTags("console");
        api.MapGet("/session", async (HttpRequest request) =>
                new LoginState(sessions.Access.Kind, (await sessions.FindAsync(request.HttpContext))?.User)
            )
            .WithSummary("Returns the user of this session.");
        api.MapPost("/session", (HttpRequest request, Credentials body) =>
                sessions.LogInAsync(request.HttpContext, body.User, body.Password)
            )
            .WithSummary("Logs in, and sets a cookie.");
        api.MapDelete("/session", (HttpRequest request) => sessions.LogOut(request.HttpContext)).WithSummary("Logs out.");
        ClusterApi.Map(api);
        TopicListApi.Map(api);
        TopicApi.Map(api);
        RecordApi.Map(api);
        GroupApi.Map(api);
        DeadLetterApi.Map(api);
        ExchangeApi.Map(api);
        AmqpApi.Map(api);
        TransactionApi.Map(api);
        AccessApi.Map(api);
    }
}

/// <summary>How the console logs in, and the user of this session; null before the login.</summary>
public sealed record LoginState(LoginKind Kind, string? User);

/// <summary>The user and password of a login. A token is a password with an empty user.</summary>
public sealed record Credentials(string User, string Password);

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    UseStringEnumConverter = true,
    GenerationMode = JsonSourceGenerationMode.Metadata
)]
[JsonSerializable(typeof(Acl))]
[JsonSerializable(typeof(ChangeRow[]))]
[JsonSerializable(typeof(ConfigEdit))]
[JsonSerializable(typeof(Credentials))]
[JsonSerializable(typeof(DeadLetterRow[]))]
[JsonSerializable(typeof(LoginState))]
[JsonSerializable(typeof(Outcome))]
[JsonSerializable(typeof(MovePlan))]
[JsonSerializable(typeof(Preview))]
[JsonSerializable(typeof(NewRecord))]
[JsonSerializable(typeof(NewTopic))]
[JsonSerializable(typeof(QuotaRow))]
[JsonSerializable(typeof(RecordQuery))]
[JsonSerializable(typeof(RecordRow))]
[JsonSerializable(typeof(TraceRow[]))]
[JsonSerializable(typeof(View<Acl[]>))]
[JsonSerializable(typeof(View<AmqpLists>))]
[JsonSerializable(typeof(View<AmqpQueueDetails>))]
[JsonSerializable(typeof(View<CheckRow[]>))]
[JsonSerializable(typeof(View<ConfigRow[]>))]
[JsonSerializable(typeof(View<ExchangeDetails>))]
[JsonSerializable(typeof(View<ExchangeRow[]>))]
[JsonSerializable(typeof(View<GroupDetails>))]
[JsonSerializable(typeof(View<GroupRow[]>))]
[JsonSerializable(typeof(View<NodeList>))]
[JsonSerializable(typeof(View<QuotaRow[]>))]
[JsonSerializable(typeof(View<RecordList>))]
[JsonSerializable(typeof(View<TopicDetails>))]
[JsonSerializable(typeof(View<TopicPage>))]
[JsonSerializable(typeof(View<TrafficPoint[]>))]
[JsonSerializable(typeof(View<TransactionRow[]>))]
[JsonSerializable(typeof(View<UserRow[]>))]
[JsonSerializable(typeof(View<string[]>))]
internal sealed partial class ApiJson : JsonSerializerContext;
