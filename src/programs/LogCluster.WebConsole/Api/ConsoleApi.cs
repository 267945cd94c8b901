using System.Text.Json.Serialization;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Security;
using LogCluster.Core.Security;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>
/// All calls below <c>/api</c>. <c>make docs</c> writes openapi.json from them, and the front end takes its types from that.
/// </summary>
internal static class ConsoleApi
{
    public static void Map(WebApplication app, SessionTable sessions, ConsoleSettings settings)
    {
        var api = app.MapGroup("/api").WithTags("console");
        new SessionApi(sessions, settings).Map(api);
        ClusterApi.Map(api);
        BackupApi.Map(api);
        RestoreApi.Map(api);
        StandbyApi.Map(api);
        BrokerApi.Map(api);
        OutageApi.Map(api);
        ClientApi.Map(api);
        PartitionApi.Map(api);
        TopicListApi.Map(api);
        TopicApi.Map(api);
        SettingsApi.Map(api);
        RecordApi.Map(api);
        GroupApi.Map(api);
        FanOutApi.Map(api);
        DeadLetterApi.Map(api);
        ExchangeApi.Map(api);
        QueueApi.Map(api);
        SchemaApi.Map(api);
        TransactionApi.Map(api);
        AccessApi.Map(api);
        AmqpApi.Map(api);
        ClusterFileApi.Map(api);
    }

    /// <summary>Marks a POST request as a preview, which a read-only console allows.</summary>
    public static RouteHandlerBuilder AsPreview(this RouteHandlerBuilder route, string summary) =>
        route.WithMetadata(Exemption.ChangesNothing).WithSummary(summary);
}

/// <summary>Marks a call to which one of the checks before all handlers does not apply.</summary>
internal enum Exemption
{
    NeedsNoLogin,

    /// <summary>A read-only console allows it, although it is no GET.</summary>
    ChangesNothing,
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    UseStringEnumConverter = true,
    GenerationMode = JsonSourceGenerationMode.Metadata
)]
[JsonSerializable(typeof(Acl))]
[JsonSerializable(typeof(AmqpEdit))]
[JsonSerializable(typeof(View<AmqpKind[]>))]
[JsonSerializable(typeof(View<Dictionary<string, string>[]>))]
[JsonSerializable(typeof(ChangeRow[]))]
[JsonSerializable(typeof(ConfigEdit))]
[JsonSerializable(typeof(Credentials))]
[JsonSerializable(typeof(DeadLetterRow[]))]
[JsonSerializable(typeof(ElectionPlan))]
[JsonSerializable(typeof(ExportedFile))]
[JsonSerializable(typeof(UploadedFile))]
[JsonSerializable(typeof(LoginState))]
[JsonSerializable(typeof(Outcome))]
[JsonSerializable(typeof(MovePlan))]
[JsonSerializable(typeof(Preview))]
[JsonSerializable(typeof(NewMessage))]
[JsonSerializable(typeof(NewQueue))]
[JsonSerializable(typeof(NewRecord))]
[JsonSerializable(typeof(NewSchema))]
[JsonSerializable(typeof(NewTopic))]
[JsonSerializable(typeof(PermissionList))]
[JsonSerializable(typeof(PermissionScope))]
[JsonSerializable(typeof(QuotaRow))]
[JsonSerializable(typeof(RecordQuery))]
[JsonSerializable(typeof(RecordRow))]
[JsonSerializable(typeof(SubjectDetails))]
[JsonSerializable(typeof(View<SubjectList>))]
[JsonSerializable(typeof(TraceRow[]))]
[JsonSerializable(typeof(View<Acl[]>))]
[JsonSerializable(typeof(View<AmqpConnectionRow[]>))]
[JsonSerializable(typeof(View<AmqpQueueStorage[]>))]
[JsonSerializable(typeof(View<MessageList>))]
[JsonSerializable(typeof(View<QueueRow>))]
[JsonSerializable(typeof(View<QueueRow[]>))]
[JsonSerializable(typeof(View<QueueSummary>))]
[JsonSerializable(typeof(View<CheckRow[]>))]
[JsonSerializable(typeof(View<ConfigRow[]>))]
[JsonSerializable(typeof(View<ExchangeDetails>))]
[JsonSerializable(typeof(View<ExchangeRow[]>))]
[JsonSerializable(typeof(View<GroupDetails>))]
[JsonSerializable(typeof(View<GroupRow[]>))]
[JsonSerializable(typeof(View<NodeList>))]
[JsonSerializable(typeof(View<BackupView>))]
[JsonSerializable(typeof(View<OutageList>))]
[JsonSerializable(typeof(OutageLine[]))]
[JsonSerializable(typeof(int[]))]
[JsonSerializable(typeof(View<ClientListing>))]
[JsonSerializable(typeof(View<StandbyView>))]
[JsonSerializable(typeof(View<QuotaRow[]>))]
[JsonSerializable(typeof(View<RecordList>))]
[JsonSerializable(typeof(View<TopicDetails>))]
[JsonSerializable(typeof(View<TopicPage>))]
[JsonSerializable(typeof(View<TrafficPoint[]>))]
[JsonSerializable(typeof(View<TransactionRow[]>))]
[JsonSerializable(typeof(View<UserRow[]>))]
[JsonSerializable(typeof(View<string[]>))]
[JsonSerializable(typeof(View<BrokerDetails>))]
[JsonSerializable(typeof(View<RatePoint[]>))]
[JsonSerializable(typeof(View<WaitingLetters[]>))]
[JsonSerializable(typeof(ProviderPage))]
[JsonSerializable(typeof(ProviderResponse))]
internal sealed partial class ApiJson : JsonSerializerContext;
